locals {
  alarms = {
    for it in local.list.alarms : it.name => merge(it, { for name, value in it.withoutRelay : name => value if !local.publishes })
    if contains(it.sources, local.source) && (local.on_postgres || !it.onlyWithPostgres) && !contains(var.omit_alarms, it.name)
  }
  alarm_topics = [for arn in var.alarm_topic_arn[*] : arn if arn != "none"]
  watched = {
    consumer    = var.function.function_name
    prune       = one(module.prune[*].name)
    relay       = one(module.prune[*].name)
    queue       = one(var.queue[*].name)
    deadLetters = one(var.dead_letter_queue[*].name)
    mapping     = aws_lambda_event_source_mapping.consumer.uuid
  }
  # With backoff, a blocked FIFO group fails once in each retry delay, and the alarm must not clear in between. 400 seconds allow for the
  # attempt, as in the doctor and the CDK construct. We can't read the function's own variables, because they are often unknown in a
  # plan, and the provider rejects an unknown evaluation_periods.
  backoff_interval = var.retry_pause_max_seconds == null ? 0 : var.retry_pause_max_seconds + 400
}

resource "aws_cloudwatch_metric_alarm" "inbox" {
  for_each            = local.alarms
  alarm_name          = "${local.name}-${each.key}"
  alarm_description   = each.value.description
  namespace           = each.value.namespace
  metric_name         = each.value.metric
  dimensions          = { (each.value.dimension) = local.watched[each.value.of] }
  statistic           = each.value.statistic
  period              = each.value.period
  datapoints_to_alarm = each.value.datapointsToAlarm
  threshold           = each.value.threshold
  comparison_operator = each.value.comparison
  treat_missing_data  = each.value.treatMissingData
  alarm_actions       = local.alarm_topics
  ok_actions          = each.value.tellsOk ? local.alarm_topics : []

  # A message that fails alone fails once in each visibility timeout. With such short periods, CloudWatch looks back one day at most.
  evaluation_periods = max(
    each.value.evaluationPeriods,
    each.value.coversThreeReceives ? ceil(min(3 * local.visibility, 86400) / each.value.period) : 0,
    each.key == "Failures" && local.is_fifo ? ceil(min(3 * local.backoff_interval, 86400) / each.value.period) : 0,
  )
}
