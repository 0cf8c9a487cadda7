//! Compiles the program again after a file was added to the folders that it embeds (`src/compat.rs`).

fn main() {
    println!("cargo:rerun-if-changed=compat/cases");
    println!("cargo:rerun-if-changed=compat/recordings");
}
