//! Reads the modules of a crate, without its test code: what each defines, imports and mentions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context as _;
use proc_macro2::TokenTree;
use syn::visit::{self, Visit};
use syn::{Attribute, Ident, ImplItem, Item, UseTree, Visibility};

use crate::source::{self, Source};

/// The segments of a path such as `crate::site::Site`.
pub(super) type Segments = Vec<String>;
/// By their paths from the crate's root.
pub(super) type Modules<'a> = BTreeMap<Segments, Module<'a>>;

/// A file's module, or an inline one.
pub(super) struct Module<'a> {
    pub(super) file: &'a Path,
    /// The names of its items other than modules.
    pub(super) defined: BTreeSet<String>,
    /// Each name that a `use` binds, with its path.
    pub(super) bindings: Vec<(String, Segments)>,
    /// The paths before `::*`.
    pub(super) globs: Vec<Segments>,
    /// The paths in its code and in its private `use` declarations, with their lines.
    pub(super) mentions: Vec<(Segments, usize)>,
}

/// Follows the `mod` declarations from `lib.rs`. The paths of `sources` are relative to its directory.
pub(super) fn read(sources: &[Source]) -> anyhow::Result<Modules<'_>> {
    let mut modules = Modules::new();
    // An inline module comes with its file and its items.
    let mut pending = vec![(Segments::new(), None)];
    while let Some((path, inline)) = pending.pop() {
        let (file, items) = inline.map_or_else(|| read_file(sources, &path), Ok)?;
        let mut module = Module {
            file,
            defined: BTreeSet::new(),
            bindings: Vec::new(),
            globs: Vec::new(),
            mentions: Vec::new(),
        };
        for item in items.into_iter().filter(|it| !is_test(describe(it).0)) {
            if let Item::Mod(child) = item {
                let path = [&path[..], &[child.ident.to_string()]].concat();
                pending.push((path, child.content.map(|(_, items)| (file, items))));
            } else {
                module.defined.extend(describe(&item).1.map(Ident::to_string));
                module.visit_item(&item);
            }
        }
        modules.insert(path, module);
    }
    Ok(modules)
}

fn read_file<'a>(sources: &'a [Source], module: &[String]) -> anyhow::Result<(&'a Path, Vec<Item>)> {
    let stem = if module.is_empty() {
        "lib".to_owned()
    } else {
        module.join("/")
    };
    let names = [format!("{stem}.rs"), format!("{stem}/mod.rs")];
    let source = sources
        .iter()
        .find(|it| names.iter().any(|name| it.path == Path::new(name)));
    let source = source.with_context(|| format!("a module has neither {}", names.join(" nor ")))?;
    Ok((&source.path, source.syntax()?.items))
}

/// An item's attributes, and the name that it defines.
fn describe(item: &Item) -> (&[Attribute], Option<&Ident>) {
    match item {
        Item::Const(it) => (&it.attrs, Some(&it.ident)),
        Item::Enum(it) => (&it.attrs, Some(&it.ident)),
        Item::Fn(it) => (&it.attrs, Some(&it.sig.ident)),
        Item::Macro(it) => (&it.attrs, it.ident.as_ref()),
        Item::Static(it) => (&it.attrs, Some(&it.ident)),
        Item::Struct(it) => (&it.attrs, Some(&it.ident)),
        Item::Trait(it) => (&it.attrs, Some(&it.ident)),
        Item::Type(it) => (&it.attrs, Some(&it.ident)),
        Item::Impl(it) => (&it.attrs, None),
        Item::Mod(it) => (&it.attrs, None),
        Item::Use(it) => (&it.attrs, None),
        _ => (&[], None),
    }
}

fn is_test(attributes: &[Attribute]) -> bool {
    let mut conditions = attributes.iter().filter(|it| it.path().is_ident("cfg"));
    conditions.any(|it| it.parse_args::<Ident>().is_ok_and(|condition| condition == "test"))
}

impl Module<'_> {
    fn add_use(&mut self, tree: &UseTree, mut path: Segments, is_private: bool) {
        let (ident, rename) = match tree {
            UseTree::Path(it) => {
                path.push(it.ident.to_string());
                return self.add_use(&it.tree, path, is_private);
            }
            UseTree::Group(group) => {
                for it in &group.items {
                    self.add_use(it, path.clone(), is_private);
                }
                return;
            }
            UseTree::Glob(_) => return self.globs.push(path),
            UseTree::Name(it) => (&it.ident, None),
            UseTree::Rename(it) => (&it.ident, Some(it.rename.to_string())),
        };
        let name = if ident == "self" {
            path.last().cloned()
        } else {
            Some(ident.to_string())
        };
        path.push(ident.to_string());
        if is_private {
            self.mentions.push((path.clone(), ident.span().start().line));
        }
        self.bindings.extend(rename.or(name).map(|name| (name, path)));
    }

    fn mention(&mut self, path: &[&Ident]) {
        if let Some(first) = path.first() {
            let segments = path.iter().map(ToString::to_string).collect();
            self.mentions.push((segments, first.span().start().line));
        }
    }
}

impl<'ast> Visit<'ast> for Module<'_> {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.add_use(&item.tree, Vec::new(), matches!(item.vis, Visibility::Inherited));
    }

    fn visit_impl_item(&mut self, item: &'ast ImplItem) {
        if !matches!(item, ImplItem::Fn(it) if is_test(&it.attrs)) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.mention(&Vec::from_iter(path.segments.iter().map(|it| &it.ident)));
        visit::visit_path(self, path);
    }

    /// A macro's arguments are not parsed, so any identifiers that `::` joins count as a path.
    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.visit_path(&call.path);
        source::walk(call.tokens.clone(), &mut |mut tokens| {
            let mut path = Vec::new();
            while let [first, rest @ ..] = tokens {
                tokens = rest;
                let TokenTree::Ident(ident) = first else { continue };
                path.push(ident);
                match rest {
                    [TokenTree::Punct(a), TokenTree::Punct(b), TokenTree::Ident(_), ..]
                        if a.as_char() == ':' && b.as_char() == ':' => {}
                    _ => self.mention(&std::mem::take(&mut path)),
                }
            }
        });
    }
}
