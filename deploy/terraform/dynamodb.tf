# The table of keys, if the store is DynamoDB. Its TTL is the prune.

locals {
  key_tables = concat(var.key_table[*], [for it in aws_dynamodb_table.keys : { arn = it.arn, name = it.name }])

  key_variables = local.on_postgres ? {} : {
    LAMBDA_INBOX_DYNAMODB_TABLE = local.key_tables[0].name
    LAMBDA_INBOX_RETENTION      = "${local.retention_days}d"
  }

  # Source: Amazon DynamoDB Developer Guide, "Using IAM with DynamoDB transactions".
  in_transaction = { "ForAnyValue:StringEquals" = { "dynamodb:EnclosingOperation" = ["TransactWriteItems"] } }
  dynamodb_statements = concat(
    [for it in local.key_tables : { Effect = "Allow", Action = local.rights.readKeys, Resource = it.arn }],
    [for it in local.key_tables : { Effect = "Allow", Action = local.rights.writeKeys, Resource = it.arn, Condition = local.in_transaction }],
    [for arn in var.write_to : { Effect = "Allow", Action = local.rights.checkEffects, Resource = arn }],
    [for arn in var.write_to : { Effect = "Allow", Action = local.rights.writeEffects, Resource = arn, Condition = local.in_transaction }],
  )
}

resource "aws_dynamodb_table" "keys" {
  count        = local.on_postgres ? 0 : 1 - length(var.key_table[*])
  name         = "${local.name}-keys"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"
  # Unlike prevent_destroy, this also holds if the call of the module is removed.
  deletion_protection_enabled = true

  attribute {
    name = "id"
    type = "S"
  }
  ttl {
    attribute_name = "expires_at"
    enabled        = true
  }
  point_in_time_recovery {
    enabled = true
  }
}
