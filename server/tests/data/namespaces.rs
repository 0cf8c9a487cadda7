//! What a caller without a login learns about namespaces.

use super::clients::{Api, PASSWORD, closing};
use super::node::{KEY, standalone_with};

const PATHS: [&str; 8] = [
    "/v1/console/namespaces?",
    "/v1/console/namespaces?show=all&namespaceId=dev&",
    "/v2/console/namespace/list?",
    "/v2/console/namespace?namespaceId=dev&",
    "/v3/admin/core/namespace/list?",
    "/v3/admin/core/namespace?namespaceId=dev&",
    "/v3/console/core/namespace/list?",
    "/v3/console/core/namespace?namespaceId=dev&",
];

#[test]
fn descriptions_need_a_login_on_every_route() {
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    let for_operators = ["-Dtandem.compat=3.1", "-Dnacos.core.api.compatibility.console.enabled=true", PASSWORD, &key]
        .map(str::to_owned);
    for flags in [closing(&[PASSWORD]), closing(&[PASSWORD, "-Dtandem.compat=2.3"]), for_operators.into()] {
        let node = standalone_with(flags);
        let admin = Api::admin(&node);
        let namespace = [("namespaceId", "dev"), ("namespaceName", "Shop"), ("namespaceDesc", "confidential")];
        admin.done("POST /v3/admin/core/namespace", &namespace);
        let deleted = admin.add_user("gone", &[]);
        admin.done("DELETE /v1/auth/users", &[("username", "gone")]);
        let shows =
            |path: &str, token: &str| node.get(&format!("{path}accessToken={token}")).1.contains("confidential");
        for path in PATHS {
            assert!(["", "forged", &deleted.token].iter().all(|token| !shows(path, token)), "{path} {:?}", node.flags);
        }
        // The list of Nacos 1.4 has no descriptions, and only Nacos 3 has `/v3/console`.
        assert!(PATHS[1..6].iter().all(|path| shows(path, &admin.token)), "{:?}", node.flags);
        assert!(node.get(PATHS[0]).1.contains("Shop"));
    }
}
