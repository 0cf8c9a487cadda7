//! An operator's daily work in the consoles of Nacos 2.3.2 and 3.1.0.

use super::steps::Act::{self, Click, Until, Write};
use super::steps::{BUTTON, DIALOG, EDITOR, NAMESPACE, OPTION, ROW, Step};

const MENU: &str = ".next-nav .next-menu-item-text";
const DATA_ID: &str = "input[placeholder='Enter Data ID']";
const GROUP: &str = "input[placeholder='Enter Group']";
const CONTENT: &str = "input[placeholder='search config detail']";
const INSTANCE_BUTTON: &str = ".right-panel tbody button";

/// Opens the service again. Real Nacos applies a change after it has responded, so the page can show the former state.
const AGAIN: &[Act] = &[Click(BUTTON, "Back"), Click(ROW, "Details")];

/// The steps start at the login page.
pub(super) const CONFIGURATIONS: &[Step] = &[
    Step {
        name: "log in",
        acts: &[Write("#username", "nacos"), Write("#password", "nacos"), Click("button", "Submit")],
        shows: &["Configuration Management", "No results found."],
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
        shows: &["Shop\nshop"],
    },
    Step {
        name: "create a configuration",
        acts: &[
            Click(MENU, "Configurations"),
            Click(NAMESPACE, "Shop"),
            Click(BUTTON, "Create Configuration"),
            Write("#dataId", "shop.properties"),
            Write("#desc", "Prices"),
            Click(".next-radio-label", "Properties"),
            Write(EDITOR, "price=1\ncurrency=EUR"),
            Click(BUTTON, "Publish"),
        ],
        shows: &["shop.properties\nDEFAULT_GROUP"],
    },
    Step {
        name: "compare an edited configuration",
        acts: &[Click(ROW, "Edit"), Write(EDITOR, "price=2\ncurrency=EUR"), Click(BUTTON, "Publish")],
        shows: &["[Prices]", "Content Comparison", "price=1", "price=2"],
    },
    Step {
        name: "list historical versions",
        acts: &[
            Click(DIALOG, "Publish"),
            Click(DIALOG, "OK"),
            Click(BUTTON, "Back"),
            Click(MENU, "Historical Versions"),
            Write(DATA_ID, "shop.properties"),
            Click(OPTION, "shop.properties"),
            Write(GROUP, "DEFAULT_GROUP"),
            Click(OPTION, "DEFAULT_GROUP"),
            Click(BUTTON, "Search"),
        ],
        shows: &["Found\n2"],
    },
    Step {
        name: "roll back",
        acts: &[
            Click(ROW, "Roll Back"),
            Until("[price=1\ncurrency=EUR]", &[]),
            Click(BUTTON, "Roll Back"),
            Click(DIALOG, "OK"),
        ],
        shows: &["Rollback Successful"],
    },
    Step {
        name: "read the configuration that was rolled back",
        acts: &[Click(DIALOG, "OK"), Click(BUTTON, "Back"), Click(MENU, "Configurations"), Click(ROW, "Details")],
        shows: &["[shop.properties]", "price=1"],
    },
    Step {
        name: "search for a content that is not there",
        acts: &[Click(BUTTON, "Back"), Click(BUTTON, "Advanced Query"), Write(CONTENT, "USD"), Click(BUTTON, "Search")],
        shows: &["Found\n0"],
    },
    Step {
        name: "search for a content",
        acts: &[Write(CONTENT, "EUR"), Click(BUTTON, "Search")],
        shows: &["Found\n1"],
    },
    Step {
        name: "clone it into another namespace, with a new data id",
        acts: &[
            Click(".right-panel tbody .next-checkbox-input", ""),
            Click(BUTTON, "Clone"),
            Click(".next-dialog .next-select", ""),
            Click(OPTION, "public | public"),
            Write(".next-dialog tbody input", "copy.properties"),
            Click(DIALOG, "Start Clone"),
            Click(NAMESPACE, "public"),
        ],
        shows: &["copy.properties\nDEFAULT_GROUP"],
    },
    Step {
        name: "compare across namespaces",
        acts: &[
            Click(ROW, "Details"),
            Until("price=1", &[]),
            Click(BUTTON, "Config Comparison"),
            Click(".next-dialog #namespace", ""),
            Click(OPTION, "Shop (shop)"),
            Write(".next-dialog #dataId", "shop.properties"),
            Click(DIALOG, "OK"),
        ],
        shows: &["Current Config\nCompared Config"],
    },
    Step {
        name: "delete a configuration",
        acts: &[
            Click(DIALOG, "Back"),
            Click(DIALOG, "Cancel"),
            Click(BUTTON, "Back"),
            Click(NAMESPACE, "Shop"),
            Until("shop.properties", &[]),
            Click(ROW, "Delete"),
            Click(DIALOG, "OK"),
        ],
        shows: &["Found\n0"],
    },
    Step {
        name: "list the versions of the deleted configuration",
        acts: &[
            Click(DIALOG, "OK"),
            Click(MENU, "Historical Versions"),
            Write(DATA_ID, "shop.properties"),
            Click(OPTION, "shop.properties"),
            Write(GROUP, "DEFAULT_GROUP"),
            Click(OPTION, "DEFAULT_GROUP"),
            Click(BUTTON, "Search"),
        ],
        shows: &["Found\n4"],
    },
    Step {
        name: "restore it",
        acts: &[
            Click(ROW, "Roll Back"),
            Until("[price=1\ncurrency=EUR]", &[]),
            Click(BUTTON, "Roll Back"),
            Click(DIALOG, "OK"),
            Until("Rollback Successful", &[]),
            Click(DIALOG, "OK"),
            Click(BUTTON, "Back"),
            Click(MENU, "Configurations"),
        ],
        shows: &["Found\n1", "shop.properties\nDEFAULT_GROUP"],
    },
    Step {
        name: "ask what an address listens to",
        acts: &[
            Click(MENU, "Listening Query"),
            Click(".right-panel .next-select", ""),
            Click(OPTION, "IP"),
            Write("#ip", "127.0.0.2"),
            Click(BUTTON, "Search"),
        ],
        shows: &["[127.0.0.2]", "Found\n0"],
    },
];

/// Follows [`CONFIGURATIONS`] at 3.1.0. Real 2.3.2 finds no listener (L30 in `compat/DIFFERENCES.md`).
pub(super) const LISTENER: &[Step] = &[Step {
    name: "ask for an address that listens",
    acts: &[Write("#ip", "127.0.0.1"), Click(BUTTON, "Search")],
    shows: &["Found\n1", "stock.properties\nDEFAULT_GROUP"],
}];

/// The namespace `shop` must be chosen, and have an instance of the service `orders`.
pub(super) const SERVICES_AND_USERS: &[Step] = &[
    Step {
        name: "list services",
        acts: &[Click(MENU, "ServiceManagement"), Click(MENU, "Service List")],
        shows: &["orders\nDEFAULT_GROUP"],
    },
    Step {
        name: "edit a service",
        acts: &[
            Click(ROW, "Details"),
            Until("[orders]", &[]),
            Click(BUTTON, "Edit Service"),
            Write(".next-dialog .next-form-item:nth-child(2) input", "0.5"),
            Click(DIALOG, "OK"),
            Until("[0.5]", AGAIN),
        ],
        shows: &["[orders]", "[0.5]"],
    },
    Step {
        name: "change the weight of an instance",
        acts: &[
            Click(INSTANCE_BUTTON, "Edit"),
            Write(".next-dialog .next-input input", "5"),
            Click(DIALOG, "OK"),
            Until("8080\ntrue\n5", AGAIN),
        ],
        shows: &["10.0.0.1\n8080\ntrue\n5"],
    },
    Step { name: "take it offline", acts: &[Click(INSTANCE_BUTTON, "Offline")], shows: &["Edit\nOnline"] },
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
        shows: &["clerk\nann"],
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
        shows: &["clerk\nShop (shop)\nRead and write (rw)"],
    },
];

/// The parameters that create an MCP server.
pub(super) const WEATHER: [(&str, &str); 3] = [
    (
        "serverSpecification",
        r#"{"name": "weather", "protocol": "mcp-sse", "frontProtocol": "mcp-sse", "description": "Forecasts",
            "versionDetail": {"version": "1.0"}, "remoteServerConfig": {"exportPath": "/sse"}}"#,
    ),
    (
        "toolSpecification",
        r#"{"tools": [{"name": "forecast", "description": "Tomorrow", "inputSchema": {"type": "object", "properties": {}}}]}"#,
    ),
    ("endpointSpecification", r#"{"type": "DIRECT", "data": {"address": "127.0.0.7", "port": "8080"}}"#),
];

/// The parameters that create an agent.
pub(super) const PLANNER: [(&str, &str); 2] = [
    (
        "agentCard",
        r#"{"name": "planner", "version": "1.0", "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC",
            "url": "http://127.0.0.7:9000"}"#,
    ),
    ("registrationType", "URL"),
];

/// The steps after the daily work at 3.1.0. Its namespace `ai` must have [`WEATHER`] and [`PLANNER`].
pub(super) const REGISTRIES: &[Step] = &[
    Step {
        name: "read an agent",
        acts: &[
            Click(MENU, "Namespace"),
            Click(BUTTON, "Create Namespace"),
            Write("#customNamespaceId", "ai"),
            Write("#namespaceShowName", "Assistants"),
            Write("#namespaceDesc", "Agents and their tools"),
            Click(DIALOG, "OK"),
            Until("Assistants\nai", &[]),
            Click(MENU, "Agent Management\nnew"),
            Click(MENU, "Agent List"),
            Click(NAMESPACE, "Assistants"),
            Click(ROW, "Details"),
        ],
        shows: &["planner", "http://127.0.0.7:9000"],
    },
    Step {
        name: "list MCP servers",
        acts: &[Click(BUTTON, "返回列表"), Click(MENU, "MCP Managenment\nnew"), Click(MENU, "MCP List")],
        shows: &["weather\nTOOL\nmcp-sse\n1.0"],
    },
    Step { name: "read an MCP server", acts: &[Click(ROW, "Details")], shows: &["forecast\nTomorrow", "127.0.0.7"] },
    Step {
        name: "publish another version",
        acts: &[Click(BUTTON, "edit"), Until("[1.0]", &[]), Write("#version", "2.0"), Click(BUTTON, "Publish")],
        shows: &["2.0 (published)", "forecast\nTomorrow"],
    },
];
