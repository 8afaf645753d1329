//! How an operator accepts findings.

use std::collections::BTreeSet;

use diagnostics::Acceptance;
use metadata_core::foreign_text::{PrintableText, ShellArgument as _};

/// How many acceptances a flag spells out.
const SPELLED_MAX: usize = 8;

/// The `--accept` flag for all of these acceptances, quoted for a shell. Of a long list only the first is spelled out,
/// followed by a hint.
pub fn format_acceptances<'a>(all: impl IntoIterator<Item = &'a Acceptance>) -> String {
    let all = Vec::from_iter(BTreeSet::from_iter(all).into_iter().map(ToString::to_string));
    let (spelled, hint) = match all.len() {
        ..=SPELLED_MAX => (all.join(","), String::new()),
        count => (all[0].clone(), format!(", and likewise for {} more; a name may end in *", count - 1)),
    };
    format!("`--accept {}`{hint}", PrintableText(spelled.quoted()))
}

#[cfg(test)]
mod tests {
    use diagnostics::Code;

    use super::*;

    #[test]
    fn the_flag_is_one_word_of_a_shell() {
        let all = ["a b", "c"].map(|group| Acceptance::new(Code::ClientsRefused, group));
        assert_eq!(format_acceptances(&all), "`--accept 'CLIENTS_REFUSED:a b,CLIENTS_REFUSED:c'`");
    }
}
