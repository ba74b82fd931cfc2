# shellcheck shell=bash
# Sourced by Tools/test: the linters, and the check of the API documentation.

# new_files SUFFIX INTERPRETER: the files with that suffix or shebang, except those that predate their linter.
new_files() {
    {
        find .ci Benchmarks Sources Tests Tools -name .build -prune -o -type f -name "*.$1" -print
        find .ci Benchmarks Sources Tests Tools -name .build -prune -o -type f ! -name '*.*' \
            -exec awk "/^#!.*$2/ { print FILENAME } { nextfile }" {} +
    } | grep -vxFf Tools/testing/lint-exempt.txt | sort
}

lint() {
    local folders=(Sources Tests Tools Benchmarks) python typed scripts
    phase "lint"
    check "swift format: run swift format -i -r Package.swift ${folders[*]}" \
        swift format lint --strict --parallel -r Package.swift "${folders[@]}"
    check "project lint" .build/debug/lint .
    need_linters || { fail "lint: the linters for Python and shell are missing, see above"; return; }
    mapfile -t python < <(new_files py python)
    mapfile -t typed < <(new_files py python | grep -v '^Tests/')
    mapfile -t scripts < <(new_files sh sh)
    [ ${#python[@]} -eq 0 ] || check "ruff" .build/linters/bin/ruff check "${python[@]}"
    # Imported files that predate the linter are read for their types, but not reported.
    [ ${#typed[@]} -eq 0 ] ||
        check "mypy" .build/linters/bin/mypy --strict --follow-imports silent --cache-dir .build/mypy "${typed[@]}"
    check "shellcheck" shellcheck --external-sources "${scripts[@]}"
}

documentation() {
    phase "documentation"
    check "documentation: no warnings" Tools/documentation --skip-build
}
