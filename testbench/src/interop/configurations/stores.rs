//! Keystores and truststores in each format that brokers read.

use std::path::Path;
use std::process::Command;

use diagnostics::Failure;

/// The password of all of them. It protects nothing.
const PASSWORD: &str = "changeit";

/// Writes the stores, as `testbench/configurations` expects them, beside `own.pem` and `ca.pem`.
pub(super) fn write(folder: &Path) -> Result<(), Failure> {
    let run = |program: &str, line: &str| {
        let failed =
            || Failure::failed("no keystore can be made").next("install openssl and a Java runtime with keytool");
        let output = Command::new(program).args(line.split(' ')).current_dir(folder).output();
        let output = output.map_err(|error| failed().why(format!("{program}: {error}")))?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        if output.status.success() { Ok(()) } else { Err(failed().why(format!("{program} {line}: {}", text.trim()))) }
    };
    let password = format!("-passout pass:{PASSWORD}");
    run(
        "openssl",
        &format!("pkcs12 -export -in own.pem -certfile ca.pem -name localhost -out keystore.p12 {password}"),
    )?;
    for (format, ending) in [("PKCS12", "p12"), ("JKS", "jks")] {
        let store = format!("-storetype {format} -keystore truststore.{ending} -storepass {PASSWORD}");
        run("keytool", &format!("-importcert -noprompt -alias ca -file ca.pem {store}"))?;
    }
    let from = format!("-srckeystore keystore.p12 -srcstoretype PKCS12 -srcstorepass {PASSWORD}");
    let to = format!("-destkeystore keystore.jks -deststoretype JKS -deststorepass {PASSWORD}");
    run("keytool", &format!("-importkeystore -noprompt {from} {to}"))?;
    std::fs::write(folder.join("secrets.properties"), format!("password={PASSWORD}\n"))
        .map_err(|error| Failure::failed("no keystore can be made").because(&error))
}
