//! The address of each instance of a history. It contains the number of the instance.

/// Port of every instance.
pub const PORT: u16 = 8080;

/// An address in 127.0.0.0/8 for instance number `index`. Addresses repeat after some four million.
pub fn loopback(index: usize) -> String {
    format!("127.{}.{}.{}", 16 + index / 62_500 % 64, index / 250 % 250, index % 250 + 1)
}

/// `ip:port` of instance number `index`. From Nacos 2.0 on, it decides which member owns an HTTP client.
pub fn client_address(index: u32) -> String {
    format!("{}:{PORT}", loopback(index as usize))
}
