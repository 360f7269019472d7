# The function that deletes old keys and sends what is left in the outbox, and its schedules.

locals {
  outbox_statements = [for it in [var.publish_to] : { Effect = "Allow", Action = local.rights.outbox, Resource = it } if local.publishes]
  outbox_variables  = local.publishes ? { LAMBDA_INBOX_PUBLISH_TO = join(",", var.publish_to) } : {}

  schedules = merge(
    local.on_postgres ? { prune = { rate = local.defaults.pruneSchedule, input = "{}" } } : {},
    local.publishes ? { relay = { rate = local.defaults.relaySchedule, input = jsonencode({ relay = {} }) } } : {},
  )
}

module "prune" {
  source     = "./function"
  count      = local.on_postgres ? 1 : 0
  name       = "${local.name}-prune"
  code       = var.prune
  timeout    = local.defaults.pruneTimeout
  shared     = local.shared
  statements = local.outbox_statements
  variables = merge(
    {
      LAMBDA_INBOX_PRUNE_CONSUMERS  = var.consumer
      LAMBDA_INBOX_RETENTION        = "${local.retention_days}d"
      LAMBDA_INBOX_SOURCE_RETENTION = "${local.lifetime_days}d"
    },
    local.outbox_variables,
  )
}

resource "aws_cloudwatch_event_rule" "schedule" {
  for_each            = local.schedules
  name                = "${local.name}-${each.key}"
  schedule_expression = each.value.rate
}

resource "aws_lambda_permission" "schedule" {
  for_each      = local.schedules
  function_name = module.prune[0].name
  action        = "lambda:InvokeFunction"
  principal     = "events.amazonaws.com"
  source_arn    = aws_cloudwatch_event_rule.schedule[each.key].arn
}

resource "aws_cloudwatch_event_target" "schedule" {
  for_each   = local.schedules
  rule       = aws_cloudwatch_event_rule.schedule[each.key].name
  arn        = module.prune[0].arn
  input      = each.value.input
  depends_on = [aws_lambda_invocation.migrate, aws_lambda_permission.schedule]
}

# The next run is the retry. Lambda would otherwise run a failed invocation twice more.
resource "aws_lambda_function_event_invoke_config" "prune" {
  count                        = local.on_postgres ? 1 : 0
  function_name                = module.prune[0].name
  maximum_event_age_in_seconds = 3600
  maximum_retry_attempts       = 0
}
