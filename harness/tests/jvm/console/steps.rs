//! What the test does in the console of 1.4.1, and what the console must show after each step.

use Act::{Click, Write};

/// One action of a user. Elements are given by a selector; the first one counts that is visible and not covered.
pub(super) enum Act {
    /// Clicks the element with this text, or with any text if it is empty.
    Click(&'static str, &'static str),
    /// Replaces the text of a field.
    Write(&'static str, &'static str),
    /// Repeats these actions until the page has these lines.
    Until(&'static str, &'static [Act]),
}

/// Actions that end with a page to compare.
pub(super) struct Step {
    /// Name in messages and in the names of screenshots.
    pub(super) name: &'static str,
    pub(super) acts: &'static [Act],
    /// Lines that prove the effect of the step.
    pub(super) shows: &'static [&'static str],
}

const MENU: &str = ".nav-menu .next-menu-item-text";
pub(super) const NAMESPACE: &str = ".namespacewrapper span";
pub(super) const BUTTON: &str = ".right-panel button";
pub(super) const ROW: &str = ".right-panel tbody a";
pub(super) const DIALOG: &str = ".next-dialog button";
pub(super) const EDITOR: &str = ".monaco-editor .view-lines";
pub(super) const OPTION: &str = ".next-select-menu .next-menu-item";

/// All steps. They start at the login page, and at a server with an instance of the service `orders` in the namespace
/// `shop`.
pub(super) const STEPS: &[Step] = &[
    Step {
        name: "log in",
        acts: &[Write("#username", "nacos"), Write("#password", "nacos"), Click("button", "Submit")],
        shows: &["configuration management", "No results found."],
    },
    Step {
        name: "create a namespace",
        acts: &[
            Click(MENU, "Namespace"),
            Click(BUTTON, "Create Namespace"),
            Write("#customNamespaceId", "shop"),
            Write("#namespaceShowName", "Shop"),
            Write("#namespaceDesc", "What the shop needs"),
            Click(DIALOG, "OK"),
        ],
        shows: &["Shop", "shop"],
    },
    Step {
        name: "write a configuration",
        acts: &[
            Click(MENU, "Configurations"),
            Click(NAMESPACE, "Shop"),
            Click(".next-icon-add", ""),
            Write("#dataId", "shop.properties"),
            Write("#desc", "Prices"),
            Click(".next-radio-label", "Properties"),
            Write(EDITOR, "price=1\ncurrency=EUR"),
        ],
        shows: &["[shop.properties]", "price=1", "currency=EUR"],
    },
    Step {
        name: "publish it",
        acts: &[Click(BUTTON, "Publish")],
        shows: &["Create Configuration", "Data ID:shop.properties"],
    },
    Step {
        name: "list configurations",
        acts: &[Click(DIALOG, "OK"), Click(BUTTON, "Back")],
        shows: &["shop.properties", "DEFAULT_GROUP"],
    },
    Step {
        name: "compare an edited configuration",
        acts: &[Click(ROW, "Edit"), Write(EDITOR, "price=2\ncurrency=EUR"), Click(BUTTON, "Publish")],
        shows: &["Content Comparison", "price=1", "price=2"],
    },
    Step {
        name: "publish the edited configuration",
        acts: &[Click(DIALOG, "Publish")],
        shows: &["Edit Configuration", "Data ID:shop.properties"],
    },
    Step {
        name: "list historical versions",
        acts: &[
            Click(DIALOG, "OK"),
            Click(BUTTON, "Back"),
            Click(MENU, "Historical Versions"),
            Write("#dataId", "shop.properties"),
            Write("#group", "DEFAULT_GROUP"),
            Click(BUTTON, "Search"),
        ],
        shows: &["2", "shop.properties"],
    },
    Step {
        name: "look at the version before",
        acts: &[Click(ROW, "Roll Back")],
        shows: &["Configuration Rollback", "[price=1\ncurrency=EUR]"],
    },
    Step {
        name: "roll back",
        acts: &[Click(BUTTON, "Roll Back"), Click(DIALOG, "OK")],
        shows: &["Rollback Successful"],
    },
    Step {
        name: "read the configuration that was rolled back",
        acts: &[Click(DIALOG, "OK"), Click(BUTTON, "Back"), Click(MENU, "Configurations"), Click(ROW, "Details")],
        shows: &["[shop.properties]", "price=1"],
    },
    Step {
        name: "list services",
        acts: &[Click(BUTTON, "Back"), Click(MENU, "ServiceManagement"), Click(MENU, "Service List")],
        shows: &["orders"],
    },
    Step { name: "read a service", acts: &[Click(ROW, "Details")], shows: &["[orders]", "10.0.0.1", "8080"] },
    Step {
        name: "edit an instance",
        acts: &[
            Click(".right-panel tbody button", "Edit"),
            Write(".next-dialog .next-input input", "5"),
            Write(EDITOR, "{\"colour\": \"green\", \"preserved.ip.delete.timeout\": \"600000\"}"),
            Click(DIALOG, "OK"),
        ],
        shows: &["5", "colour=green"],
    },
    Step {
        name: "create a user",
        acts: &[
            Click(BUTTON, "Back"),
            Click(MENU, "Authority Control"),
            Click(MENU, "User List"),
            Click(BUTTON, "Create user"),
            Write("#username", "ann"),
            Write("#password", "ann-1"),
            Write("#rePassword", "ann-1"),
            Click(DIALOG, "OK"),
        ],
        shows: &["ann"],
    },
    Step {
        name: "give the user a role",
        acts: &[
            Click(MENU, "Role Management"),
            Click(BUTTON, "Binding roles"),
            Write("#role", "clerk"),
            Write("#username", "ann"),
            Click(OPTION, "ann"),
            Click(DIALOG, "OK"),
        ],
        shows: &["clerk", "ann"],
    },
    Step {
        name: "create a permission",
        acts: &[
            Click(MENU, "Privilege Management"),
            Click(BUTTON, "Add Permission"),
            Write("#role", "clerk"),
            Click(OPTION, "clerk"),
            Click("#resource", ""),
            Click(OPTION, "Shop (shop)"),
            Click("#action", ""),
            Click(OPTION, "Read and write(rw)"),
            Click(DIALOG, "OK"),
        ],
        shows: &["clerk", "Shop (shop)", "Read and write (rw)"],
    },
    Step {
        name: "log in as the new user",
        acts: &[
            Click(".logout", ""),
            Click(".next-menu-item", "logout"),
            Write("#username", "ann"),
            Write("#password", "ann-1"),
            Click("button", "Submit"),
        ],
        shows: &["Without permission to access public namespace!"],
    },
    Step {
        name: "list what the new user may read",
        acts: &[Click(DIALOG, "OK"), Click(NAMESPACE, "Shop")],
        shows: &["shop.properties"],
    },
];
