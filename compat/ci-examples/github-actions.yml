# Compares your server with the API of real Nacos on every push, and fails only on a regression against the
# committed baseline. Copy it to .github/workflows/nacos-api.yml and fill in the three places marked YOURS.
name: nacos-api
on: [push, pull_request]

jobs:
  conform:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      SERVER: http://127.0.0.1:8848
      BASELINE: nacos-api-baseline/results.json
    steps:
      - uses: actions/checkout@v4
      - uses: actions/checkout@v4
        with:
          repository: YOURS/tandem # YOURS: where you keep Tandem
          ref: main # YOURS: pin a commit, so that new cases come when you want them
          path: tandem
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            tandem/target
          key: tandem-${{ hashFiles('tandem/Cargo.lock') }}
      # Built in its own folder, where rust-toolchain.toml pins the Rust version.
      - name: Build the harness
        working-directory: tandem
        run: cargo build --release --locked --package tandem

      - name: Start the server
        run: |
          # YOURS: a fresh one, without data; or `docker run --detach --network host YOUR/IMAGE`
          ./start-my-server --port 8848 &
          for _ in $(seq 60); do
            curl --silent --fail "$SERVER/nacos/v1/ns/operator/metrics" && exit 0
            sleep 1
          done
          exit 1

      # Exit code 0: all match. 1: something differs, which the next step judges. 2: the run could not take place.
      - name: Send every recorded request
        run: |
          tandem/target/release/tandem conform --recordings-only \
            "$SERVER" --out nacos-api || test $? -eq 1

      # Exit code 0: no regression. 1: a regression, and each case is named. 2: the runs cannot be compared.
      - name: Compare with the baseline
        run: tandem/target/release/tandem report nacos-api --against "$BASELINE"

      - name: Keep the report
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: nacos-api
          path: nacos-api
