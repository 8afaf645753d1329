//! Access control lists: the entries that a call of the tool creates, and its arguments.

use super::created_metadata::{AclGrant, CreatedAcl, GrantPattern, GrantResource};

impl GrantResource {
    /// The tool's option, which takes the name. The cluster needs no name, because there is only one.
    pub(super) fn option(self) -> &'static str {
        match self {
            Self::Topic => "--topic",
            Self::Group => "--group",
            Self::Cluster => "--cluster",
            Self::TransactionalId => "--transactional-id",
            Self::DelegationToken => "--delegation-token",
            Self::User => "--user-principal",
        }
    }

    /// Kafka's spelling in paths.
    pub fn word(self) -> &'static str {
        match self {
            Self::Topic => "Topic",
            Self::Group => "Group",
            Self::Cluster => "Cluster",
            Self::TransactionalId => "TransactionalId",
            Self::DelegationToken => "DelegationToken",
            Self::User => "User",
        }
    }
}

impl GrantPattern {
    /// The spelling for the tool.
    pub fn word(self) -> &'static str {
        match self {
            Self::Literal => "literal",
            Self::Prefixed => "prefixed",
        }
    }
}

impl AclGrant {
    /// All entries that it creates.
    pub fn entries(&self) -> Vec<CreatedAcl> {
        let mut entries = Vec::new();
        for (resource, name) in &self.resources {
            for operation in &self.operations {
                for (allow, (principals, hosts)) in [(true, &self.allow), (false, &self.deny)] {
                    for (principal, host) in
                        principals.iter().flat_map(|principal| hosts.iter().map(move |host| (principal, host)))
                    {
                        entries.push(CreatedAcl {
                            resource: *resource,
                            name: name.clone(),
                            pattern: self.pattern,
                            principal: principal.clone(),
                            host: host.clone(),
                            operation: operation.clone(),
                            allow,
                        });
                    }
                }
            }
        }
        entries
    }

    /// The tool's arguments, without the cluster's address.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments =
            vec!["--add".to_owned(), "--resource-pattern-type".to_owned(), self.pattern.word().to_owned()];
        let mut option = |name: &str, value: &str| arguments.extend([name.to_owned(), value.to_owned()]);
        for operation in &self.operations {
            option("--operation", operation);
        }
        for principal in &self.allow.0 {
            option("--allow-principal", principal);
        }
        for host in &self.allow.1 {
            option("--allow-host", host);
        }
        for principal in &self.deny.0 {
            option("--deny-principal", principal);
        }
        for host in &self.deny.1 {
            option("--deny-host", host);
        }
        for (resource, name) in &self.resources {
            match resource {
                GrantResource::Cluster => arguments.push(resource.option().to_owned()),
                _ => arguments.extend([resource.option().to_owned(), name.clone()]),
            }
        }
        arguments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn some(words: &[&str]) -> Vec<String> {
        words.iter().map(|&word| word.to_owned()).collect()
    }

    #[test]
    fn a_grant_makes_each_combination_once() {
        let grant = AclGrant {
            resources: vec![(GrantResource::Topic, "t".into()), (GrantResource::Cluster, "kafka-cluster".into())],
            pattern: GrantPattern::Literal,
            operations: some(&["Create", "Describe"]),
            allow: (some(&["User:a", "User:b"]), some(&["h1", "h2"])),
            deny: (some(&["User:c"]), some(&["*"])),
        };
        let entries = grant.entries();
        assert_eq!(entries.len(), 2 * 2 * (2 * 2 + 1));
        assert_eq!(entries.iter().collect::<std::collections::BTreeSet<_>>().len(), entries.len());
        assert_eq!(entries.iter().filter(|entry| !entry.allow).count(), 4);
        let line = grant.arguments().join(" ");
        assert_eq!(
            line,
            "--add --resource-pattern-type literal --operation Create --operation Describe --allow-principal User:a \
             --allow-principal User:b --allow-host h1 --allow-host h2 --deny-principal User:c --deny-host * --topic t \
             --cluster"
        );
    }
}
