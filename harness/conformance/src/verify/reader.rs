//! A node in a comparison: its inventory, and what the comparison has noted about it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use parking_lot::Mutex;
use serde_json::Value;
use tandem_client::text::md5;
use tandem_targets::Node;
use tandem_targets::inventory::{Inventory, Key};
use tokio::sync::mpsc;

use super::identity::Identity;

/// Characters of a content that are shown on request.
const SHOWN_MAX: usize = 2_000;

pub(super) struct Reader {
    inventory: Inventory,
    /// The position of its cluster on the command line.
    pub(super) cluster: usize,
    /// What the node calls itself; `None` if it does not tell.
    pub(super) identity: Option<Identity>,
    /// The addresses in its member list when the comparison began.
    pub(super) listed_members: Vec<String>,
    /// Whether it runs in standalone mode, or lists only itself.
    pub(super) is_standalone: bool,
    /// Whether it is standalone, although it was named or listed together with other nodes.
    pub(super) is_apart: bool,
    /// The hash of each content, as the node's list has it.
    pub(super) listed: Mutex<BTreeMap<Key, String>>,
    /// The configurations of the default namespace that Nacos before 3.0 has only under the tenant `public`.
    pub(super) under_public: Mutex<BTreeSet<Key>>,
    shows_contents: bool,
}

impl Deref for Reader {
    type Target = Inventory;

    fn deref(&self) -> &Inventory {
        &self.inventory
    }
}

impl Reader {
    pub(super) async fn connect(
        cluster: usize,
        node: Node,
        shows_contents: bool,
        notices: mpsc::Sender<String>,
    ) -> Self {
        Self {
            inventory: Inventory::connect_and_watch(node, notices).await,
            cluster,
            identity: None,
            listed_members: Vec::new(),
            is_standalone: false,
            is_apart: false,
            listed: Mutex::default(),
            under_public: Mutex::default(),
            shows_contents,
        }
    }

    /// The address that the node has as a member, if it reports one.
    pub(super) fn own_address(&self) -> Option<&str> {
        self.identity.as_ref()?.address()
    }

    /// A text that may hold secrets, in words.
    pub(super) fn describe(&self, content: &[u8]) -> String {
        let shown =
            self.shows_contents.then(|| String::from_utf8_lossy(content).chars().take(SHOWN_MAX).collect::<String>());
        format!("MD5 {}{}", md5(content), shown.map(|it| format!(" {it:?}")).unwrap_or_default())
    }

    /// The same for an object, whatever the order of its fields. `None` if it has none.
    pub(super) fn describe_fields(&self, object: &Value) -> Option<String> {
        let fields = BTreeMap::from_iter(object.as_object()?.iter().filter(|(_, value)| !value.is_null()));
        Some(self.describe(&serde_json::to_vec(&fields).ok()?)).filter(|_| !fields.is_empty())
    }
}
