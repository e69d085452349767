//! Prints each argument as a password in several ways: the way's name, a tab, the text and a zero byte.
#![allow(dead_code)] // Only `Debug` reads the fields.

use std::collections::BTreeMap;
use std::process::Command;

#[derive(Debug)]
struct Login<T> {
    user: &'static str,
    password: T,
    next: &'static str,
}

#[derive(Debug)]
struct Wrapper<T> {
    inner: T,
}

fn login<T>(password: T) -> Login<T> {
    Login {
        user: "kim",
        password,
        next: "kept",
    }
}

fn main() {
    for password in std::env::args().skip(1) {
        let pairs = [("password", &*password), ("then", "kept")];
        print!("struct\t{:?}\0", login(&password));
        print!("lines\t{:#?}\0", login(&password));
        print!("option\t{:?}\0", login(Some(&password)));
        print!("option in lines\t{:#?}\0", login(Some(&password)));
        print!("wrapper\t{:?}\0", login(Wrapper { inner: &password }));
        print!("bytes\t{:?}\0", login(password.as_bytes()));
        print!("map\t{:?}\0", BTreeMap::from(pairs));
        print!("tuples\t{pairs:?}\0");
        print!("field\tpassword={:?} next=kept\0", Some(&password));
        let arguments = ["--password", &password, "kept"];
        print!("command\t{:?}\0", Command::new("db").args(arguments));
    }
}
