//! The built-in console in Chromium. `TANDEM_SCREENSHOTS=DIR` keeps a picture of every page: desktop and phone, light and
//! dark, English and Chinese.

mod administrator;
mod editing;
mod lookups;
mod pages;
mod requests;
mod services;
mod sessions;
mod tab;
