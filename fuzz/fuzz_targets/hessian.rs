#![no_main]
use libfuzzer_sys::fuzz_target;
use tandem_nacos2::fuzz::HESSIAN;

fuzz_target!(init: tandem_fuzz::seed(&HESSIAN), |bytes: &[u8]| (HESSIAN.run)(bytes));
