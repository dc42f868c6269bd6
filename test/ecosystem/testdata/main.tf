terraform {
  required_providers {
    kafka = { source = "localhost/mongey/kafka" }
  }
}

provider "kafka" {
  bootstrap_servers = split(",", "{{.Bootstrap}}")
  ca_cert           = file("{{.CA}}")
  sasl_mechanism    = "scram-sha512"
  sasl_username     = "{{.User}}"
  sasl_password     = "{{.Password}}"
}

# The test applies both values in turn.
variable "changed" {
  type = bool
}

resource "kafka_topic" "orders" {
  name               = "tofu.orders"
  partitions         = var.changed ? 4 : 2
  replication_factor = var.changed ? 3 : 2
  config = var.changed ? { "cleanup.policy" = "compact", "retention.ms" = "7200000" } : {
    "retention.ms" = "3600000", "segment.bytes" = "16777216"
  }
}

resource "kafka_user_scram_credential" "shop" {
  username        = "shop"
  scram_mechanism = "SCRAM-SHA-512"
  password        = var.changed ? "second" : "first"
}

resource "kafka_acl" "shop" {
  resource_type                = "Topic"
  resource_name                = "tofu."
  resource_pattern_type_filter = "Prefixed"
  acl_principal                = "User:shop"
  acl_host                     = "*"
  acl_operation                = var.changed ? "Write" : "Read"
  acl_permission_type          = "Allow"
}

resource "kafka_quota" "shop" {
  entity_type = "user"
  entity_name = "shop"
  config      = { producer_byte_rate = var.changed ? 2000000 : 1000000 }
}
