//! The check of this machine, which asks Java and Maven for their versions.

use tandem::doctor::doctor;

#[tokio::test]
async fn every_row_says_something_in_one_line() {
    let doctor = doctor(None).await;
    assert_eq!(doctor.rows.len(), 17);
    for row in &doctor.rows {
        assert!(!row.detail.is_empty() && !row.detail.contains('\n'), "{row:?}");
    }
    assert!(serde_json::to_value(&doctor).unwrap()["reference"]["source"]["kind"].is_string());
}
