# What .ci/quick, .ci/run and .ci/nightly share: caches, missing tools, and steps with a time limit. Sourced from the root.

# Caches stay out of the tree, so that a checkout is never mistaken for a used one.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tandem-ci
mkdir -p "$cache"
export CARGO_TERM_COLOR=never

# Prepares a run on a machine of its own. It builds in the cache, and only once, so incremental data would only cost time.
use_whole_machine() {
  export CARGO_TARGET_DIR="$cache/target" CARGO_INCREMENTAL=0
  # Cargo tells changed files by their time alone, and would take programs of another checkout for those of this one.
  if [[ $(cat "$cache/checkout" 2>/dev/null) != "$PWD" ]]; then
    cargo clean --quiet --workspace
    cargo clean --quiet --workspace --release
    pwd >"$cache/checkout"
  fi
  # Where a check needs real Nacos, a browser, namespaces, a database or libfaketime, their absence is a failure and not a skip.
  export TANDEM_REQUIRE_REFERENCE=1 TANDEM_REQUIRE_BROWSER=1 TANDEM_REQUIRE_NAMESPACES=1 TANDEM_REQUIRE_DATABASE=1 TANDEM_REQUIRE_FAKETIME=1
}

# Everything a run starts lives below TMPDIR, so that leftovers can be told from other people's processes.
out=$(mktemp -d)
export TMPDIR="$out/tmp"
mkdir "$TMPDIR"
exec > >(tee --ignore-interrupts "$out/log") 2>&1

# Repeats how the message of the first failed test begins and ends. Backtraces push it out of sight in the log.
first_failure() {
  local message
  message=$(sed -nE '/^---- .* stdout ----$/,$ { /^(stack backtrace:|note: run with|failures:)/q; /./p }' "$out/log" | cut -c -400)
  if [[ -n $message ]]; then head -n 3 <<<"$message" && tail -n +4 <<<"$message" | tail -n 12; fi
}

# Lists what tests, scripts and the harness skipped. After a failure, keeps the log, the reports and the histories.
finish() {
  local status=$? skips kept
  mapfile -t skips < <(grep -aoE '(SKIPPED: |^skipped: |^[Nn]ot measured[:,] ).*' "$out/log" | sort -u)
  printf '%s\n' "== ${#skips[@]} skipped" "${skips[@]}"
  rm -rf "$TMPDIR"
  if ((status)); then
    first_failure
    kept=tandem-results/ci-$(date +%Y%m%d-%H%M%S)-$$
    mkdir -p tandem-results && cp -r "$out" "$kept" && echo "== the output is in $kept"
  fi
  rm -rf "$out"
}
trap finish EXIT

# step MINUTES TITLE COMMAND...: runs a command within a time limit and says how long it took. A failure ends the script.
step() {
  local minutes=$1 title=$2 begun=$SECONDS status=0
  shift 2
  printf '\n== %s\n' "$title"
  timeout --kill-after=30 "${minutes}m" "$@" || status=$?
  case $status in
    0) printf '== %s: passed in %d s\n' "$title" $((SECONDS - begun)) ;;
    124 | 137) printf '== %s: stopped after its limit of %d minutes\n' "$title" "$minutes" ;;
    *) printf '== %s: failed with exit code %d after %d s\n' "$title" "$status" $((SECONDS - begun)) ;;
  esac
  return "$status"
}

# in_background COMMAND...: starts steps beside others. await_background prints their output, and fails if one did.
background=()
in_background() {
  "$@" >"$out/background-${#background[@]}.log" 2>&1 &
  background+=($!)
}
await_background() {
  local job status=0
  for job in "${!background[@]}"; do
    wait "${background[job]}" || status=$?
    cat "$out/background-$job.log"
  done
  return "$status"
}

# install_missing PROGRAM:PACKAGE...: installs the Debian packages of the programs that are missing.
install_missing() {
  local tool missing=()
  for tool in "$@"; do command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}"); done
  if ((${#missing[@]} == 0)); then return; fi
  export DEBIAN_FRONTEND=noninteractive
  apt-get -qq update && apt-get -qq install -y --no-install-recommends "${missing[@]}" >/dev/null
}

# install_built PROGRAM[:PACKAGE] SOURCE...: installs a missing program into the cache, from conda-forge where there is a micromamba,
# and otherwise by the command that builds it from source.
export PATH="$PATH:$cache/tools/bin" cache
install_built() {
  local program=${1%:*} package=${1#*:}
  shift
  if command -v "$program" >/dev/null; then return; fi
  if ! command -v micromamba >/dev/null; then
    GOBIN="$cache/tools/bin" CARGO_INSTALL_ROOT="$cache/tools" "$@"
    return
  fi
  micromamba create --quiet --yes --prefix "$cache/conda/$program" --channel conda-forge "$package"
  mkdir -p "$cache/tools/bin"
  ln -sf "$cache/conda/$program/bin/$program" "$cache/tools/bin/"
}

# Takes promtool out of Debian's package of Prometheus, whose installation would start a server.
install_promtool() (
  if command -v promtool >/dev/null; then return; fi
  cd "$(mktemp -d)" && apt-get -qq update && apt-get -qq download prometheus && dpkg-deb --extract prometheus_*.deb . &&
    install -D usr/bin/promtool "$cache/tools/bin/promtool"
)

lint_rust() {
  # With --tests, cargo leaves out the programs that a plain `cargo test` does not run.
  cargo clippy --locked --workspace --lib --bins --test '*' --tests --bench '*' -- -D warnings &&
    cargo clippy --locked --workspace --test alone --test data --test jvm -- -D warnings
}

# Lints the shell scripts that were added since the last commit without this check. The others stay as they are.
lint_scripts() {
  local file scripts=()
  while read -r file; do
    if [[ -f $file ]] && head -n 1 "$file" | grep -qaE '^#!.*\b(ba)?sh\b'; then scripts+=("$file"); fi
  done < <(git ls-files | grep -vxFf .ci/unlinted.txt)
  printf '%s\n' "${scripts[@]}"
  shellcheck --external-sources "${scripts[@]}"
}

# Has Compose read each of its files. That needs no engine.
lint_compose() {
  local file said compose=(docker-compose)
  if docker compose version >/dev/null 2>&1; then compose=(docker compose); fi
  compose+=(--project-directory .)
  if NACOS_VERSION=3.1.0 "${compose[@]}" config | grep -q 'platform:'; then
    echo "docker-compose.yml forces a platform for Nacos 3.1.0, which has native images" >&2
    return 1
  fi
  for file in docker-compose.yml deploy/compose/{mixed,nacos,tandem}-*.yml; do
    if ! said=$("${compose[@]}" --file "$file" --file deploy/compose/add-monitoring.yml config --quiet 2>&1) || [[ -n $said ]]; then
      echo "$file is not valid, or causes a warning: $said" >&2
      return 1
    fi
  done
}

# Lints the scripts of the console and checks their types, with the versions of .ci/js/package-lock.json.
lint_javascript() {
  mkdir -p "$cache/js" && cp .ci/js/package*.json "$cache/js" &&
    npm ci --prefix "$cache/js" --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error &&
    "$cache/js/node_modules/.bin/biome" lint --error-on-warnings --vcs-enabled=false server/console/assets/*.js harness/report/src/assets/*.js &&
    "$cache/js/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --target es2022 --lib es2022,dom,dom.iterable \
      --moduleDetection force server/console/assets/*.js harness/report/src/assets/*.js
}

# The Python programs are tests, so they need no type checker.
lint_python() {
  install_built ruff sh -c "python3 -m venv $cache/tools && $cache/tools/bin/pip install --quiet ruff" &&
    ruff check --no-cache compat/clients/ecosystem
}

# Fails for a new source file in a language that no step lints: its linter and type checker must be added with it.
no_unlinted_language() {
  if git ls-files '*.py' '*.js' '*.mjs' '*.ts' '*.go' '*.java' '*.c' ':!compat/clients/ecosystem/*.java' ':!*/assets/*.js' \
    ':!compat/clients/istio/*.go' ':!compat/clients/ecosystem/*.py' | grep -vxFf .ci/unlinted.txt; then
    echo "these files need their linter and type checker in .ci/run"
    return 1
  fi
}

# Fails for a crate without a row of its own in .ci/groups.txt, and for a row with an unknown group.
every_crate_has_groups() {
  local crates known named
  crates=$(git ls-files '*/Cargo.toml' | grep -v benches/launcher | sed 's/Cargo.toml$/*/')
  known=$(.ci/nightly --list | cut -d' ' -f1) || return
  named=$(awk '!/^#/ { for (i = 2; i <= NF; i++) if ($i != "-") print $i }' .ci/groups.txt)
  ! grep -vxFf <(cut -d' ' -f1 .ci/groups.txt) <<<"$crates" && ! grep -vxF "$known" <<<"$named"
}

# Prints the directories of the crates that a program is built from.
crates_of() {
  cargo tree --locked --package "$1" --edges normal,build --prefix none | grep -oP "\(\Q$(pwd -P)\E/\K[^)]+" | sort -u
}

# Fails if a program imports a crate of the other program, or the helpers for tests.
programs_are_separate() {
  local server harness
  server=$(crates_of tandem-server) && harness=$(crates_of tandem) && [[ -n $server && -n $harness ]] || return
  ! grep -E '^(harness|shared/test-support)' <<<"$server" && ! grep -E '^(server|shared/test-support)' <<<"$harness"
}

# Fails for a tracked file above 2 MB, or a tree above 32 MB.
light_tree() {
  git ls-tree -r --long HEAD | awk '{ sum += $4 } $4 > 2e6 { print $5 " has " $4 " bytes"; large = 1 }
    END { print sum " bytes are tracked"; exit large || sum > 3.2e7 }'
}

# What every check needs.
tools='javac:openjdk-17-jdk-headless mvn:maven cc:gcc cc:libc6-dev chromium-headless-shell:chromium-headless-shell mariadbd:mariadb-server pg_createcluster:postgresql'
tools+=' pgbouncer:pgbouncer slapd:slapd faketime:faketime jq:jq pgrep:procps'

# Fails when a process of this run is still there.
nothing_left() {
  if pgrep -fa -- "$TMPDIR"; then
    echo "the run left processes behind"
    return 1
  fi
}
export -f every_crate_has_groups install_missing install_built install_promtool light_tree lint_rust lint_scripts lint_javascript lint_python
export -f crates_of lint_compose no_unlinted_language nothing_left programs_are_separate
