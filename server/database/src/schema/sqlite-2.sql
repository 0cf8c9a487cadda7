-- The keys of encrypted contents. Members of format 2 lack the column, so only a change that brings a key may name it.
-- The triggers do for all other changes what their statements do at a database server.

ALTER TABLE config_info ADD encrypted_data_key TEXT NOT NULL DEFAULT '';
ALTER TABLE config_info_beta ADD encrypted_data_key TEXT NOT NULL DEFAULT '';
ALTER TABLE his_config_info ADD encrypted_data_key TEXT NOT NULL DEFAULT '';

CREATE TRIGGER forget_key AFTER UPDATE OF content ON config_info WHEN OLD.encrypted_data_key <> '' BEGIN
    UPDATE config_info SET encrypted_data_key = '' WHERE id = NEW.id;
END;

CREATE TRIGGER forget_beta_key AFTER UPDATE OF content ON config_info_beta WHEN OLD.encrypted_data_key <> '' BEGIN
    UPDATE config_info_beta SET encrypted_data_key = '' WHERE id = NEW.id;
END;

CREATE TRIGGER remember_key AFTER INSERT ON his_config_info WHEN NEW.encrypted_data_key = '' BEGIN
    UPDATE his_config_info SET encrypted_data_key = present.encrypted_data_key FROM config_info present
        WHERE nid = NEW.nid AND present.encrypted_data_key <> '' AND present.md5 = NEW.md5
        AND (present.data_id, present.group_id, present.tenant_id) = (NEW.data_id, NEW.group_id, NEW.tenant_id);
END
