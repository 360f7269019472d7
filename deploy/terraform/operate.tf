# The optional function that answers inboxctl.

module "operate" {
  source  = "./function"
  count   = length(var.operate[*])
  name    = "${local.name}-operate"
  code    = merge(var.operate, { runtime = "provided.al2023" })
  timeout = local.defaults.operateTimeout
  # A release's zip has its architecture in its name, which may differ from that of the other functions.
  shared     = merge(local.shared, { architecture = try(regex("(arm64|x86_64)[.]zip$", var.operate.zip)[0], var.architecture) })
  statements = local.outbox_statements
  # With these, it can say whether this consumer's keys are older than they should be.
  variables = { LAMBDA_INBOX_PRUNE_CONSUMERS = var.consumer, LAMBDA_INBOX_RETENTION = "${local.retention_days}d" }
}
