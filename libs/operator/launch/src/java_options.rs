//! What becomes of an option under a newer Java.

/// The beginnings of `-XX:` flags for the collector's log, which `-Xlog` has replaced in Java 9 (JEP 271).
const GC_LOG_FLAGS: [&str; 10] = [
    "PrintGC",
    "PrintHeapAtGC",
    "PrintTenuring",
    "PrintAdaptiveSize",
    "PrintPromotionFailure",
    "PrintReferenceGC",
    "PrintFLS",
    "UseGCLogFileRotation",
    "NumberOfGCLogFiles",
    "GCLogFileSize",
];

/// The beginnings of `-XX:` flags that Java 17 no longer has. Most belong to the CMS collector (JEP 363).
const REMOVED_FLAGS: [&str; 14] = [
    "UseConcMarkSweepGC",
    "UseParNewGC",
    "CMS",
    "UseCMS",
    "ParallelCMSThreads",
    "ParGCCardsPerStrideChunk",
    "UseParallelOldGC",
    "PermSize",
    "MaxPermSize",
    "AggressiveOpts",
    "UseFastAccessorMethods",
    "UseCGroupMemoryLimitForHeap",
    "UnlockCommercialFeatures",
    "PrintSafepointStatistics",
];

/// Flags for class data sharing. They are dropped, because an archive fits only the jars from which it was made.
const ARCHIVE_FLAGS: [&str; 2] = ["SharedArchiveFile", "ArchiveClassesAtExit"];

fn is_among(option: &str, flags: &[&str]) -> bool {
    let flag = option.strip_prefix("-XX:").map(|flag| flag.trim_start_matches(['+', '-']));
    flag.is_some_and(|flag| flags.iter().any(|prefix| flag.starts_with(prefix)))
}

pub(crate) fn is_for_gc_log(option: &str) -> bool {
    ["-Xloggc:", "-Xlog:gc", "-verbose:gc"].iter().any(|prefix| option.starts_with(prefix))
        || is_among(option, &GC_LOG_FLAGS)
}

pub(crate) fn is_removed(option: &str, java_version: u32) -> bool {
    java_version >= 17 && (option == "-d64" || is_among(option, &REMOVED_FLAGS))
}

/// The equivalent of an option in this version of Java; `None` if it must be dropped. `has_gc_file` says whether the
/// command line has an `-Xloggc`.
pub(crate) fn translate_option(option: &str, java_version: u32, has_gc_file: bool) -> Option<String> {
    let has_xlog = java_version >= 9;
    if has_xlog && let Some(file) = option.strip_prefix("-Xloggc:") {
        return Some(format!("-Xlog:gc*:file={file}:time,tags:filecount=10,filesize=100M"));
    }
    // Beside `-Xlog`, `-verbose:gc` would print every collection to the standard output too.
    let is_duplicate = has_gc_file && option == "-verbose:gc";
    let is_replaced = has_xlog && (is_among(option, &GC_LOG_FLAGS) || is_duplicate);
    if is_replaced || is_removed(option, java_version) || is_among(option, &ARCHIVE_FLAGS) {
        return None;
    }
    Some(option.to_owned())
}

/// The bytes in a size such as `6G`.
pub(crate) fn parse_size(size: &str) -> Option<u64> {
    let digits = size.trim_end_matches(char::is_alphabetic);
    let power = ["", "k", "m", "g", "t"].iter().position(|unit| unit.eq_ignore_ascii_case(&size[digits.len()..]))?;
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
}

/// Whether an option begins like one of those that the operator has dropped.
pub(crate) fn is_dropped(option: &str, dropped: &[String]) -> bool {
    dropped.iter().any(|prefix| option.starts_with(prefix))
}
