//! Requests to the console, and its responses.

use std::net::IpAddr;

/// A request to one of the [`routes`](crate::routes).
pub struct Request<'a> {
    /// Whether it is a POST. Other requests change nothing.
    pub is_post: bool,
    /// The path below the context path.
    pub path: &'a str,
    /// The context path of the node.
    pub context_path: &'a str,
    /// The path of the cookies, which all ports with the console share.
    pub cookie_path: &'a str,
    /// The query as sent.
    pub query: &'a str,
    /// The parameters of query and form.
    pub params: Vec<(&'a str, &'a str)>,
    /// Looks up a header by its name in lower case; empty if it is missing.
    pub header: &'a (dyn Fn(&str) -> &'a str + Sync),
    /// The address of the connection.
    pub peer: IpAddr,
    /// The client's address, for the history of configurations.
    pub address: String,
    /// Whether the port has TLS.
    pub is_https: bool,
    /// Whether the request comes from the address of an operator.
    pub is_operator: bool,
    /// Whether the console requires a login.
    pub needs_login: bool,
    /// Whether the API of clients requires one.
    pub clients_need_login: bool,
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Content type.
    pub content_type: &'static str,
    /// Further headers.
    pub headers: Vec<(&'static str, String)>,
    /// Body.
    pub body: String,
}
