-- The official tables (compat/spec/config-auth-console.md §4.1): official nodes may use what is created here.
-- utf8mb4 instead of the official utf8 lets contents have emoji; the key of config_info_aggr would be too long in it.

CREATE TABLE IF NOT EXISTS config_info_aggr (
    id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(255) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    datum_id varchar(255) NOT NULL,
    app_name varchar(128) DEFAULT NULL,
    content longtext NOT NULL,
    gmt_modified datetime NOT NULL,
    UNIQUE KEY uk_configinfoaggr_datagrouptenantdatum (data_id, group_id, tenant_id, datum_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8 COLLATE=utf8_bin;

CREATE TABLE IF NOT EXISTS config_info_beta (
    id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    app_name varchar(128) DEFAULT NULL,
    content longtext NOT NULL,
    beta_ips varchar(1024) DEFAULT NULL,
    md5 varchar(32) DEFAULT NULL,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    encrypted_data_key varchar(1024) NOT NULL DEFAULT '',
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE KEY uk_configinfobeta_datagrouptenant (data_id, group_id, tenant_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS config_info_tag (
    id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    tag_id varchar(128) NOT NULL,
    app_name varchar(128) DEFAULT NULL,
    content longtext NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE KEY uk_configinfotag_datagrouptenanttag (data_id, group_id, tenant_id, tag_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS config_tags_relation (
    nid bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    id bigint NOT NULL,
    tag_name varchar(128) NOT NULL,
    tag_type varchar(64) DEFAULT NULL,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    UNIQUE KEY uk_configtagrelation_configidtag (id, tag_name, tag_type),
    KEY idx_tenant_id (tenant_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS his_config_info (
    nid bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY,
    id bigint unsigned NOT NULL,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    app_name varchar(128) DEFAULT NULL,
    content longtext NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    op_type char(10) DEFAULT NULL,
    encrypted_data_key varchar(1024) NOT NULL DEFAULT '',
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    KEY idx_gmt_create (gmt_create),
    KEY idx_gmt_modified (gmt_modified),
    KEY idx_did (data_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS group_capacity (
    id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY,
    group_id varchar(128) NOT NULL DEFAULT '',
    quota int unsigned NOT NULL DEFAULT 0,
    `usage` int unsigned NOT NULL DEFAULT 0,
    max_size int unsigned NOT NULL DEFAULT 0,
    max_aggr_count int unsigned NOT NULL DEFAULT 0,
    max_aggr_size int unsigned NOT NULL DEFAULT 0,
    max_history_count int unsigned NOT NULL DEFAULT 0,
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE KEY uk_group_id (group_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS tenant_capacity (
    id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY,
    tenant_id varchar(128) NOT NULL DEFAULT '',
    quota int unsigned NOT NULL DEFAULT 0,
    `usage` int unsigned NOT NULL DEFAULT 0,
    max_size int unsigned NOT NULL DEFAULT 0,
    max_aggr_count int unsigned NOT NULL DEFAULT 0,
    max_aggr_size int unsigned NOT NULL DEFAULT 0,
    max_history_count int unsigned NOT NULL DEFAULT 0,
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE KEY uk_tenant_id (tenant_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS tenant_info (
    id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    kp varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    tenant_name varchar(128) DEFAULT '',
    tenant_desc varchar(256) DEFAULT NULL,
    create_source varchar(32) DEFAULT NULL,
    gmt_create bigint NOT NULL,
    gmt_modified bigint NOT NULL,
    UNIQUE KEY uk_tenant_info_kptenantid (kp, tenant_id),
    KEY idx_tenant_id (tenant_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS users (
    username varchar(50) NOT NULL PRIMARY KEY,
    password varchar(500) NOT NULL,
    enabled boolean NOT NULL
);

CREATE TABLE IF NOT EXISTS roles (
    username varchar(50) NOT NULL,
    role varchar(50) NOT NULL,
    PRIMARY KEY (username, role)
);

CREATE TABLE IF NOT EXISTS permissions (
    role varchar(50) NOT NULL,
    resource varchar(255) NOT NULL,
    action varchar(8) NOT NULL,
    PRIMARY KEY (role, resource, action)
);

-- The first user, with the password nacos. Another node may insert it at the same time.
INSERT IGNORE INTO users (username, password, enabled)
    VALUES ('nacos', '$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu', TRUE);
INSERT IGNORE INTO roles (username, role) VALUES ('nacos', 'ROLE_ADMIN');

-- Marks the tables as Tandem's own, whose default password it may replace.
CREATE TABLE IF NOT EXISTS tandem_schema (id int NOT NULL PRIMARY KEY);

-- The last one: a database that has it is never changed by this script.
CREATE TABLE IF NOT EXISTS config_info (
    id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(255) DEFAULT NULL,
    tenant_id varchar(128) DEFAULT '',
    app_name varchar(128) DEFAULT NULL,
    content longtext NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    type varchar(64) DEFAULT NULL,
    c_desc varchar(256) DEFAULT NULL,
    c_use varchar(64) DEFAULT NULL,
    effect varchar(64) DEFAULT NULL,
    c_schema text,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    encrypted_data_key varchar(1024) NOT NULL DEFAULT '',
    gmt_create datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified datetime NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE KEY uk_configinfo_datagrouptenant (data_id, group_id, tenant_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
