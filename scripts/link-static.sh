#!/bin/sh
# Cargo's RUSTC_WRAPPER for `cargo xtask bundle`: links the program statically, and leaves all other crates as they are.
case " $* " in
  *" --crate-name quorate "*) exec "$@" -C target-feature=+crt-static ;;
  *) exec "$@" ;;
esac
