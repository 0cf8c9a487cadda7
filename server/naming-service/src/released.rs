//! Released functions whose names have changed.
#![allow(missing_docs, reason = "each names its successor")]

use smol_str::SmolStr;
use tandem_naming::model::{Instance, ServiceId};

use crate::NamingService;
use crate::rules::Rejection;

#[doc(hidden)]
impl NamingService {
    pub fn addressed(&self, given: Instance) -> Result<Instance, Rejection> {
        self.check_address(given)
    }

    pub fn described(&self, given: Instance) -> Result<Instance, Rejection> {
        self.check_instance(given)
    }

    pub fn admitted(&self, id: &ServiceId, given: Instance, connection: &SmolStr) -> Result<Instance, Rejection> {
        self.check_registration(id, given, connection)
    }
}
