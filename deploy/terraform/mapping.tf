# Connects the source to the consumer, and refuses settings that would lose a message or process it twice.

locals {
  # On a FIFO queue, a failing message would take the rest of its group's batch to the dead-letter queue.
  is_fifo    = anytrue([for it in var.queue[*] : coalesce(it.fifo_queue, endswith(it.name, ".fifo"))])
  batch_size = coalesce(var.mapping.batch_size, local.is_fifo ? local.defaults.fifoBatchSize : local.defaults.batchSize)
  # A queue needs a window for more than ten messages. A plan may not know the queue's name, and so local.batch_size.
  window = local.is_queue && coalesce(var.mapping.batch_size, 1) > 10 ? 1 : 0
  # Source: AWS Lambda Developer Guide, "Creating and configuring an Amazon SQS event source mapping".
  visibility_needed = 6 * var.function.timeout + local.window

  visibility = local.is_queue ? var.queue.visibility_timeout_seconds : local.visibility_needed
  redrive    = try(jsondecode(var.queue.redrive_policy), {})
  receives   = try(tonumber(local.redrive.maxReceiveCount), null)

  # A consumer with the poison retry has chosen progress over order.
  wants_order = local.is_fifo && var.poison_retry_seconds == null && !contains(var.accept, "fifo-group-overtaken")

  sets_retry_delays = var.poison_retry_seconds != null || var.retry_pause_max_seconds != null
}

check "fifo_group_overtaken" {
  assert {
    # With ||, the result would be unknown for every new queue, and its first plan would warn.
    condition     = local.wants_order ? coalesce(local.receives, 0) * local.visibility >= 86400 : true
    error_message = "A failing message moves to the dead-letter queue within a day, and its FIFO group then continues without it. To keep the order, give the queue 14 days of retention, and make maxReceiveCount times visibility_timeout_seconds four days, such as ${local.defaults.fifoMaxReceiveCount} times ${local.defaults.fifoVisibilityTimeout}. If progress matters more than order, set accept = [\"fifo-group-overtaken\"]."
  }
}

resource "aws_lambda_event_source_mapping" "consumer" {
  # This is no local value, because inboxctl doctor cannot follow those in a plan.
  event_source_arn = try(var.queue.arn, var.stream.arn, var.table.stream_arn)
  # With NAME:ALIAS, each plan would show a change.
  function_name = var.mapping.alias == null ? var.function.function_name : "${var.function.arn}:${var.mapping.alias}"

  enabled                            = var.mapping.enabled
  batch_size                         = local.batch_size
  maximum_batching_window_in_seconds = local.window
  # The output `environment` declares this to the function. Without it, Lambda would then delete failed messages.
  function_response_types = ["ReportBatchItemFailures"]

  dynamic "scaling_config" {
    for_each = local.is_queue ? [1] : []
    content {
      maximum_concurrency = coalesce(var.mapping.maximum_concurrency, local.defaults.maximumConcurrency)
    }
  }

  # LATEST can skip records while the mapping is created or updated.
  starting_position           = local.is_queue ? null : var.mapping.start_at == null ? local.defaults.startingPosition : "AT_TIMESTAMP"
  starting_position_timestamp = var.mapping.start_at

  # The rest is for a stream's record that kills the process before the inbox can park it. Lambda then puts it into the bucket.
  bisect_batch_on_function_error = local.is_queue ? null : true
  maximum_retry_attempts         = local.is_queue ? null : local.defaults.maximumRetryAttempts
  maximum_record_age_in_seconds  = { sqs = null, kinesis = -1, dynamodb = local.defaults.dynamodbMaximumRecordAge }[local.source]
  dynamic "destination_config" {
    for_each = local.is_queue ? [] : [1]
    content {
      on_failure {
        destination_arn = aws_s3_bucket.discarded_records[0].arn
      }
    }
  }
  dynamic "metrics_config" {
    for_each = local.is_queue ? [] : [1]
    content {
      metrics = ["EventCount"]
    }
  }

  depends_on = [aws_lambda_invocation.migrate, aws_iam_role_policy.consumer]

  lifecycle {
    precondition {
      condition     = local.retention_days >= local.lifetime_days
      error_message = "The source can redeliver a message after its key has been deleted, so it would be processed twice. Set retention_days to ${local.lifetime_days} or more."
    }
    precondition {
      condition     = local.visibility >= local.visibility_needed
      error_message = "SQS may redeliver a message while the function is still processing it. Set the queue's visibility_timeout_seconds to ${local.visibility_needed} or more."
    }
    precondition {
      condition     = alltrue([for it in var.dead_letter_queue[*] : it.arn == try(local.redrive.deadLetterTargetArn, "")])
      error_message = "The queue's redrive_policy must point to dead_letter_queue. If that policy is a separate resource, set queue = merge(QUEUE, { redrive_policy = POLICY.redrive_policy })."
    }
    precondition {
      condition     = coalesce(local.receives, 5) >= 5
      error_message = "With fewer than 5 receives, a message can reach the dead-letter queue without a single attempt. Set the queue's maxReceiveCount to ${local.defaults.maxReceiveCount}, which is enough to survive a one-hour outage."
    }
    precondition {
      condition     = alltrue([for it in var.queue[*] : coalesce(local.receives, 0) * it.visibility_timeout_seconds < it.message_retention_seconds])
      error_message = "SQS would delete a failing message before it reaches the dead-letter queue. Increase the queue's message_retention_seconds, or lower its maxReceiveCount."
    }
    precondition {
      condition     = local.window == 0 || !local.is_fifo
      error_message = "A FIFO queue delivers at most 10 messages per batch. Lower mapping.batch_size."
    }
    precondition {
      condition     = (var.mapping.start_at == null || var.stream != null) && (var.mapping.maximum_concurrency == null || local.is_queue)
      error_message = "mapping.start_at is only for Kinesis, and mapping.maximum_concurrency only for a queue. Remove the one that does not apply."
    }
  }
}

resource "aws_iam_role_policy" "consumer" {
  name = "${local.name}-inbox"
  role = regex("[^/]+$", var.function.role)
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(
      [{ Effect = "Allow", Action = local.rights.source[local.source], Resource = try(var.queue.arn, var.stream.arn, var.table.stream_arn) }],
      [for arn in var.queue[*].arn : { Effect = "Allow", Action = local.rights.retryPause, Resource = arn } if local.sets_retry_delays],
      local.outbox_statements,
      local.dynamodb_statements,
      [for it in aws_s3_bucket.discarded_records : {
        Effect   = "Allow"
        Action   = local.rights.discardedRecords
        Resource = [it.arn, "${it.arn}/*"]
        # If the bucket is deleted, another account could take its name.
        Condition = { StringEquals = { "s3:ResourceAccount" = split(":", var.function.role)[4] } }
      }],
    )
  })
}

# A new bucket is private and encrypted. A destroy fails while it holds records, so none is lost.
resource "aws_s3_bucket" "discarded_records" {
  count         = local.is_queue ? 0 : 1
  bucket_prefix = "discarded-${substr(lower(replace(local.name, "_", "-")), 0, 26)}-"
}
