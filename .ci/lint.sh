#!/usr/bin/env bash
# Checks the Python, Go and Java files of the clone around the current folder, apart from those in .ci/not-linted.txt. A linter
# is only downloaded if it has a file to check. The stage `linters` of `cargo xtask ci` calls this.
set -euo pipefail
settings=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
cd "$(git rev-parse --show-toplevel)"
tools=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/linters")
status=0

# Sets `files` to those with the ending $1, whether or not they are committed.
find_files() {
    local file
    files=()
    while IFS= read -rd '' file; do
        if [[ -e $file ]] && ! grep -qxF -- "$file" .ci/not-linted.txt; then files+=("$file"); fi
    done < <(git ls-files -z --cached --others --exclude-standard "*.$1")
}

lint_python() {
    local file
    if ! cmp -s "$settings/linters.txt" "$tools/python/linters.txt"; then
        python3 -m pip install --quiet --upgrade --target "$tools/python" --requirement "$settings/linters.txt"
        cp "$settings/linters.txt" "$tools/python"
    fi
    "$tools/python/bin/ruff" check --no-cache --config "$settings/ruff.toml" "$@" || status=1
    "$tools/python/bin/ruff" format --no-cache --config "$settings/ruff.toml" --diff "$@" || status=1
    # One at a time, because scripts in different folders may have the same name. Kafka's clients are not installed here.
    for file; do
        PYTHONPATH=$tools/python python3 -m mypy --strict --ignore-missing-imports --follow-imports silent \
            --cache-dir "$tools/mypy" "$file" || status=1
    done
}

lint_go() {
    local file folder difference
    for file; do
        folder=$(dirname "$file")
        # Outside a module a file has to compile by itself.
        if [[ $(go -C "$folder" env GOMOD) == /dev/null ]]; then go vet "$file"; else go -C "$folder" vet .; fi || status=1
        difference=$(gofmt -d "$file") || status=1
        [[ ! $difference ]] || { echo "$difference" && status=1; }
    done
}

lint_java() {
    if ! cmp -s "$settings/checkstyle.pom" "$tools/java/pom.xml"; then
        rm -rf "$tools/java"
        install -D "$settings/checkstyle.pom" "$tools/java/download/pom.xml"
        mvn --batch-mode --quiet --file "$tools/java/download/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$tools/java"
        cp "$settings/checkstyle.pom" "$tools/java/pom.xml"
    fi
    "${JAVA_HOME:+$JAVA_HOME/bin/}java" -cp "$tools/java/*" com.puppycrawl.tools.checkstyle.Main -c "$settings/checkstyle.xml" "$@" ||
        status=1
}

# A line that is left over would exempt the next file of that name.
while IFS= read -r file; do
    [[ $file == '#'* || -e $file ]] || { echo "$file is gone: take it out of .ci/not-linted.txt" && status=1; }
done <.ci/not-linted.txt

find_files py
((${#files[@]} == 0)) || lint_python "${files[@]}"
find_files go
((${#files[@]} == 0)) || lint_go "${files[@]}"
find_files java
((${#files[@]} == 0)) || lint_java "${files[@]}"
exit $status
