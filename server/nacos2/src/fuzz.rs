//! The fuzz target (see [`tandem_raft::fuzz`]) for what members of a 2.x cluster put into entries and snapshots.

use bytes::Bytes;
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::archive;
use tandem_raft::fuzz::Target;

use crate::groups::locks::Locks;
use crate::groups::machine::{Records, Shown};
use crate::groups::overrides::Overrides;
use crate::groups::persistent::Persistent;
use crate::groups::services::Services;
use crate::hessian;

/// Hessian, as an entry and as a snapshot of each group.
pub const HESSIAN: Target = Target { name: "hessian", run, seeds };

fn run(bytes: &[u8]) {
    if let Ok(value) = hessian::decode(bytes) {
        let written = hessian::encode(&value);
        assert_eq!(hessian::decode(&written).ok().map(|again| hessian::encode(&again)), Some(written));
        take::<Persistent>(bytes);
        take::<Services>(bytes);
        take::<Overrides>(bytes);
        take::<Locks>(bytes);
    }
}

fn take<R: Records>(bytes: &[u8]) {
    let (mut records, shown) = (R::default(), Shown::default());
    let _ = records.load(&[(Bytes::new(), Bytes::copy_from_slice(bytes))].into(), &shown);
    for operation in ["ADD", "CHANGE", "ADD", "DELETE", "ACQUIRE", "RELEASE"] {
        let request = WriteRequest { operation: operation.to_owned(), data: bytes.to_vec(), ..WriteRequest::default() };
        R::parse(&request).into_iter().for_each(|write| records.apply(write, &shown));
        records.save(&shown);
    }
}

fn seeds() -> Vec<Vec<u8>> {
    macro_rules! samples {
        ($($name:literal),*) => { [$(&include_bytes!(concat!("../samples/2.3.2/", $name))[..]),*] };
    }
    let entries = samples!(
        "naming_persistent_service_v2.ADD.entry",
        "naming_service_metadata.ADD.entry",
        "naming_instance_metadata.CHANGE.entry"
    );
    let entries = entries.into_iter().flat_map(prost::Message::decode).map(|it: WriteRequest| it.data);
    let snapshots = samples!("persistent_instance.zip", "service_metadata.zip", "instance_metadata.zip");
    let snapshots = snapshots.into_iter().flat_map(|zip| archive::unpack(std::io::Cursor::new(zip)));
    entries.chain(snapshots.flatten().map(|(_, file)| file.to_vec())).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn hessian_is_read_without_a_panic() {
        assert_eq!(super::seeds().len(), 6);
        super::HESSIAN.check(&[]);
    }
}
