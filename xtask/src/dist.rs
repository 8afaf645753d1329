//! `cargo xtask dist`: builds the release files from this checkout: a static program for any Linux; an archive, a Debian
//! package and the content of an image, each with the documents and the notices of third parties; a bill of materials; and checksums.
//!
//! With the same compilers one commit always gives the same bytes, so no path, time, user or umask of this machine may get
//! into them (<https://reproducible-builds.org/docs/>).

mod third_parties;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};

use self::third_parties::{ThirdParty, format_notices, format_sbom, list_third_parties};
use crate::cargo::{cargo, command, target_folder};
use crate::outcome::{TaskOutcome, note};
use crate::repository_root;

const NAME: &str = "zk2kraft";

/// Where the documents are installed. `zk2kraft --help` names this folder.
const DOCUMENTS_FOLDER: &str = "usr/share/doc/zk2kraft";

/// The documents, and what they link to. They keep their paths, so that the links work, and so do messages such as "see
/// docs/guides/kerberos.md".
const DOCUMENTS: [&str; 10] = [
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "SECURITY.md",
    "docs",
    "libs/operator/deployment/agent",
    "libs/operator/deployment/build-jar.sh",
    "zk2kraft/package",
];

/// The files whose content the program prints itself: the arguments that make it do so, and the path of the file.
const FILES_FROM_PROGRAM: [(&[&str], &str); 4] = [
    (&["tool", "manual"], MANUAL),
    (&["tool", "completions", "bash"], "usr/share/bash-completion/completions/zk2kraft"),
    (&["tool", "completions", "zsh"], "usr/share/zsh/vendor-completions/_zk2kraft"),
    (&["tool", "completions", "fish"], "usr/share/fish/vendor_completions.d/zk2kraft.fish"),
];
const MANUAL: &str = "usr/share/man/man1/zk2kraft.1";

/// A supported processor architecture.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CpuArchitecture {
    /// Rust's name of the architecture.
    rust: &'static str,
    /// Debian's name of the architecture.
    debian: &'static str,
}

const ARCHITECTURES: [CpuArchitecture; 2] =
    [CpuArchitecture { rust: "x86_64", debian: "amd64" }, CpuArchitecture { rust: "aarch64", debian: "arm64" }];

impl CpuArchitecture {
    /// The architecture of this machine.
    fn of_host() -> anyhow::Result<Self> {
        let here = std::env::consts::ARCH;
        ARCHITECTURES.into_iter().find(|known| known.rust == here).with_context(|| format!("{here} is not supported"))
    }

    /// With musl, the C library is linked into the program.
    fn target(self) -> String {
        format!("{}-unknown-linux-musl", self.rust)
    }
}

pub(crate) fn run() -> anyhow::Result<TaskOutcome> {
    let architecture = CpuArchitecture::of_host()?;
    let target = architecture.target();
    let time = source_date()?;
    let program = build_shipped_program()?;
    // For example "zk2kraft 0.2.0 (1a2b3c4d, 2027-01-09T15:04:05Z)".
    let version_line = run_for_output(command(&program).arg("--version"), "the program")?;
    let version = version_line.split_whitespace().nth(1).context("the program does not print its version")?;

    let folder = target_folder().join("dist");
    if folder.exists() {
        fs::remove_dir_all(&folder).context("the previous one can't be removed")?;
    }
    let third_parties = &list_third_parties(&target)?;
    let release = ReleaseBuild { program: &program, version, architecture, time, third_parties };
    let [archive, package, sbom] = release.pack(&folder)?;

    let size = fs::metadata(&program).context("the program is gone")?.len();
    Ok(TaskOutcome::default()
        .add_line(format!("in {}:", folder.display()))
        .add_line(format!("  {archive}, {package}, {sbom}, SHA256SUMS; an image: docker build {}", folder.display()))
        .add_line(format!("  the program has {:.1} MiB and needs nothing else", size as f64 / f64::from(1 << 20)))
        .field("folder", &folder)
        .field("files", [&archive, &package, &sbom])
        .field("program_bytes", size))
}

/// Builds the static program that the release files contain, and returns its path.
///
/// # Errors
/// This architecture is not supported, a compiler for musl is missing, or the build fails.
pub(crate) fn build_shipped_program() -> anyhow::Result<PathBuf> {
    let target = CpuArchitecture::of_host()?.target();
    prepare_toolchain(&target)?;
    note(format_args!("building {NAME} for {target}"));
    build(&target)
}

/// Installs or checks what is needed to build a static program.
fn prepare_toolchain(target: &str) -> anyhow::Result<()> {
    let installed = run_for_output(command("rustc").args(["--print", "target-libdir", "--target", target]), "rustc")?;
    if !Path::new(installed.trim()).exists() {
        note(format_args!("adding Rust's libraries for {target}"));
        run_to_success(command("rustup").args(["target", "add", target]), "rustup target add")?;
    }
    if command("musl-gcc").arg("--version").output().is_err() {
        bail!("musl-gcc is missing: TLS has parts in C; install Debian's musl-tools, or your system's musl");
    }
    Ok(())
}

/// The time of all files, in seconds since 1970: `SOURCE_DATE_EPOCH`, or the time of the last commit.
fn source_date() -> anyhow::Result<u64> {
    let seconds = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(seconds) => seconds,
        Err(_) => run_for_output(command("git").args(["log", "-1", "--no-show-signature", "--format=%ct"]), "git log")
            .context("release files can only be built in a git clone")?,
    };
    seconds.trim().parse().context("SOURCE_DATE_EPOCH must be a number of seconds since 1970")
}

fn find_cargo_home() -> anyhow::Result<PathBuf> {
    if let Some(home) = std::env::var_os("CARGO_HOME") {
        return Ok(home.into());
    }
    Ok(std::env::home_dir().context("cargo's home is unknown")?.join(".cargo"))
}

/// Builds the program, and returns its path.
fn build(target: &str) -> anyhow::Result<PathBuf> {
    let home = find_cargo_home()?;
    // Messages of panics and of the log contain the paths of source files.
    let renamed = [format!("{}=/cargo", home.display()), format!("{}=/target", target_folder().display())];
    let flags = |flag: &str, separator: &str| renamed.each_ref().map(|paths| format!("{flag}={paths}")).join(separator);

    let mut build = cargo();
    build.args(["build", "--release", "--locked", "--package", NAME, "--target", target]);
    build.env("CARGO_ENCODED_RUSTFLAGS", flags("--remap-path-prefix", "\x1f"));
    build.env("CFLAGS", flags("-ffile-prefix-map", " ")).env("CARGO_INCREMENTAL", "0");
    run_to_success(&mut build, "cargo build")?;
    Ok(target_folder().join(target).join("release").join(NAME))
}

/// A program that is ready to be packed.
struct ReleaseBuild<'a> {
    program: &'a Path,
    version: &'a str,
    architecture: CpuArchitecture,
    /// The time of all files, in seconds since 1970.
    time: u64,
    third_parties: &'a [ThirdParty],
}

impl ReleaseBuild<'_> {
    /// Writes all release files into `folder`. Returns the names of the archive, the Debian package and the bill of materials.
    fn pack(&self, folder: &Path) -> anyhow::Result<[String; 3]> {
        let image = folder.join("image");
        self.install(&image)?;
        self.normalize_files(&image)?;
        // The rehearsal of `check` needs a temporary folder, whichever user runs the container.
        fs::create_dir(image.join("tmp"))?;
        fs::set_permissions(image.join("tmp"), fs::Permissions::from_mode(0o1777))?;
        copy(&repository_root().join("zk2kraft/package/Dockerfile"), &folder.join("Dockerfile"))?;

        let sbom = format!("{NAME}-{}-{}.cdx.json", self.version, self.architecture.target());
        fs::write(folder.join(&sbom), format_sbom(self.version, &hash_file(self.program)?, self.third_parties))?;

        let names = [self.write_archive(folder)?, self.write_debian_package(folder)?, sbom];
        let sums = run_for_output(command("sha256sum").args(&names).current_dir(folder), "sha256sum")?;
        fs::write(folder.join("SHA256SUMS"), sums).context("the checksums can't be written")?;
        Ok(names)
    }

    /// Puts the program and its documents below `root`.
    fn install(&self, root: &Path) -> anyhow::Result<()> {
        copy(self.program, &root.join("usr/bin").join(NAME))?;

        // The documents come from the last commit, because an inventory that was edited in place may have passwords.
        let documents = root.join(DOCUMENTS_FOLDER);
        let committed = root.join("documents.tar");
        fs::create_dir_all(&documents)?;
        run_to_success(
            command("git").args(["archive", "--output"]).arg(&committed).arg("HEAD").args(DOCUMENTS),
            "git archive",
        )?;
        run_to_success(command("tar").arg("-xf").arg(&committed).arg("-C").arg(&documents), "tar")?;
        fs::write(documents.join("THIRD-PARTY-NOTICES"), format_notices(self.third_parties))?;
        fs::remove_file(committed)?;

        for (arguments, file) in FILES_FROM_PROGRAM {
            fs::write(
                create_parent_folder(&root.join(file))?,
                run_for_output(command(self.program).args(arguments), "the program")?,
            )?;
        }
        run_to_success(command("gzip").arg("-9n").arg(root.join(MANUAL)), "gzip")
    }

    /// Gives all files and links below `root` the same time, and permissions that don't depend on the umask.
    fn normalize_files(&self, root: &Path) -> anyhow::Result<()> {
        run_to_success(command("chmod").args(["-R", "u=rwX,go=rX,a-s"]).arg(root), "chmod")?;
        let time = format!("--date=@{}", self.time);
        run_to_success(command("find").arg(root).args(["-exec", "touch", "-h", &time, "{}", "+"]), "touch")
    }

    /// Packs `usr` of the image, to be unpacked into `/usr/local`, for example.
    fn write_archive(&self, folder: &Path) -> anyhow::Result<String> {
        let name = format!("{NAME}-{}-{}", self.version, self.architecture.target());
        let archive = format!("{name}.tar.gz");
        let mut tar = command("tar");
        tar.args(["--create", "--file", &archive, "--use-compress-program=gzip -n", "--format=gnu", "--sort=name"]);
        tar.args(["--owner=0", "--group=0", "--numeric-owner", &format!("--transform=s/^usr/{name}/")]);
        run_to_success(tar.args(["--directory=image", "usr"]).current_dir(folder), "tar")?;
        Ok(archive)
    }

    /// Builds the Debian package, and returns its file name.
    fn write_debian_package(&self, folder: &Path) -> anyhow::Result<String> {
        let Self { version, architecture: CpuArchitecture { debian, .. }, time, .. } = self;
        let root = folder.join("deb");
        self.install(&root)?;
        copy(&repository_root().join("LICENSE"), &root.join("usr/share/doc/zk2kraft/copyright"))?;

        fs::create_dir_all(root.join("DEBIAN"))?;
        let control = fs::read_to_string(repository_root().join("zk2kraft/package/control"));
        let control = control.context("the package's description can't be read")?;
        fs::write(
            root.join("DEBIAN/control"),
            // For dpkg only a tilde makes a version such as 0.2.0-dev older than its release.
            control.replace("@VERSION@", &version.replace('-', "~")).replace("@ARCHITECTURE@", debian),
        )?;
        self.normalize_files(&root)?;

        let name = format!("{NAME}_{version}_{debian}.deb");
        let mut dpkg = command("dpkg-deb");
        // Old releases of Debian can't unpack zstd, which is the default of Ubuntu.
        dpkg.args(["--root-owner-group", "-Zgzip", "--build", "deb", &name]);
        run_to_success(dpkg.env("SOURCE_DATE_EPOCH", time.to_string()).current_dir(folder), "dpkg-deb")?;
        fs::remove_dir_all(root)?;
        Ok(name)
    }
}

/// Returns the SHA-256 of a file, in hexadecimal.
fn hash_file(file: &Path) -> anyhow::Result<String> {
    let line = run_for_output(command("sha256sum").stdin(fs::File::open(file)?), "sha256sum")?;
    let hash = line.split(' ').next().context("sha256sum has printed nothing")?;
    Ok(hash.to_owned())
}

/// Creates the folder that will contain `file`, and returns `file`.
fn create_parent_folder(file: &Path) -> std::io::Result<&Path> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    Ok(file)
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::copy(from, create_parent_folder(to)?).map(drop).with_context(|| format!("{} can't be copied", from.display()))
}

/// Runs a command that must succeed.
fn run_to_success(command: &mut Command, name: &str) -> anyhow::Result<()> {
    let status = command.stdout(std::io::stderr()).status().with_context(|| format!("{name} can't be run"))?;
    ensure!(status.success(), "{name} failed: see above");
    Ok(())
}

/// Runs a command that must succeed, and returns its output.
fn run_for_output(command: &mut Command, name: &str) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{name} can't be run"))?;
    ensure!(output.status.success(), "{name} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    String::from_utf8(output.stdout).with_context(|| format!("what {name} prints is not UTF-8"))
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn every_file_has_the_time_of_the_commit_and_both_packages_have_the_pages_that_messages_name() {
        if command("dpkg-deb").arg("--version").output().is_err() || !repository_root().join(".git").exists() {
            return println!("case packages: not run, it needs dpkg-deb and a git clone");
        }
        let architecture = CpuArchitecture::of_host().unwrap();
        let release = ReleaseBuild {
            program: Path::new("/bin/echo"),
            version: "1.2.3",
            architecture,
            time: 1_000_000_000,
            third_parties: &[],
        };
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [archive, package, sbom] = release.pack(first.path()).unwrap();
        release.pack(second.path()).unwrap();
        let sums = |folder: &Path| fs::read_to_string(folder.join("SHA256SUMS")).unwrap();
        assert_eq!(sums(first.path()), sums(second.path()));
        assert!(sums(first.path()).contains(&sbom));
        let temporary = fs::metadata(first.path().join("image/tmp")).unwrap().permissions().mode();
        assert_eq!(temporary & 0o7777, 0o1777, "`check` writes there, as any user");
        for (program, flag, file) in [("tar", "-tvf", archive), ("dpkg-deb", "--contents", package)] {
            let listed =
                run_for_output(command(program).arg(flag).arg(first.path().join(file)).env("TZ", "UTC"), program)
                    .unwrap();
            assert!(listed.lines().all(|line| line.contains(" 2001-09-09 01:46 ")), "{listed}");
            assert!(listed.contains("/share/doc/zk2kraft/docs/guides/migration-mode.md"), "{listed}");
            assert!(listed.contains("/share/doc/zk2kraft/THIRD-PARTY-NOTICES"), "{listed}");
        }
    }
}
