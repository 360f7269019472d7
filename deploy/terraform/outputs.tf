output "environment" {
  description = <<-TEXT
    Environment variables for your function. They declare the mapping's ReportBatchItemFailures, without which the function
    processes no SQS message. Every other SQS mapping of the function needs that flag too, or it loses its failed messages.
    On DynamoDB they name the key table. On Postgres they contain the connection settings and enable the failure log, and using
    them makes each apply run the migration before it deploys your function's new code.
  TEXT
  value = merge(
    { LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES = "on" },
    local.on_postgres ? { LAMBDA_INBOX_FAILURE_LOG = "on" } : {},
    local.database_variables,
    local.key_variables,
    local.publishes ? { LAMBDA_INBOX_SEND_OUTBOX = "on" } : {},
    { for seconds in var.poison_retry_seconds[*] : "LAMBDA_INBOX_POISON_RETRY_S" => tostring(seconds) },
    { for seconds in var.retry_pause_max_seconds[*] : "LAMBDA_INBOX_RETRY_PAUSE_MAX_S" => tostring(seconds) },
  )
  depends_on = [aws_lambda_invocation.migrate]
}

output "database_statements" {
  description = <<-TEXT
    IAM statements for your function's role, if it connects to the database with the same secret and from the same VPC as the
    module's functions.
  TEXT
  value       = local.database_statements
}

output "key_table" {
  description = "The key table's arn and name, or null on Postgres. Pass it as key_table to a second module call for the same function."
  value       = one(local.key_tables)
}

output "mapping_uuid" {
  description = "The UUID of the event source mapping."
  value       = aws_lambda_event_source_mapping.consumer.uuid
}

output "migrate_function_name" {
  description = "The name of the function that creates and upgrades the tables, or null on DynamoDB."
  value       = one(module.migrate[*].name)
}

output "prune_function_name" {
  description = "The name of the function that deletes old keys, or null on DynamoDB. Pass it to inboxctl verify --prune."
  value       = one(module.prune[*].name)
}

output "operate_function_name" {
  description = "The function name to pass to inboxctl --function, or null if operate is not set."
  value       = one(module.operate[*].name)
}

output "prune_role_name" {
  description = <<-TEXT
    The prune function's role. If a publish_to destination uses a customer managed KMS key, grant this role kms:Decrypt and
    kms:GenerateDataKey on that key.
  TEXT
  value       = one(module.prune[*].role)
}

output "operate_role_name" {
  description = <<-TEXT
    The operate function's role, or null if operate is not set. If a publish_to destination uses a customer managed KMS key,
    grant this role kms:Decrypt and kms:GenerateDataKey on that key.
  TEXT
  value       = one(module.operate[*].role)
}

output "discarded_records_bucket" {
  description = "The bucket in which Lambda saves stream records that it has discarded, or null for a queue."
  value       = one(aws_s3_bucket.discarded_records[*].bucket)
}
