variable "consumer" {
  description = <<-TEXT
    The consumer name that your handler passes to its inbox. The two must match, because the prune function deletes only this
    consumer's keys.
  TEXT
  type        = string
  nullable    = false
  validation {
    condition     = can(regex("^[A-Za-z0-9_.:/-]{1,128}$", var.consumer))
    error_message = "Set consumer to the single name that your handler passes to its inbox. It must have 1 to 128 letters, digits or the characters - _ . : /."
  }
}

variable "name" {
  description = <<-TEXT
    The prefix for the names of the module's functions, alarms and key table, up to 56 characters. Defaults to consumer. Set it if
    you deploy the same consumer twice in one account.
  TEXT
  type        = string
  default     = null
  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{1,56}$", coalesce(var.name, var.consumer)))
    error_message = "Set name to at most 56 letters, digits, hyphens and underscores, because it becomes part of the Lambda function names."
  }
}

variable "function" {
  description = <<-TEXT
    Your aws_lambda_function resource or data source. The module adds a policy to its role. If the event source uses a customer
    managed KMS key, grant the role kms:Decrypt yourself.
  TEXT
  type        = object({ arn = string, function_name = string, role = string, timeout = number })
  nullable    = false
}

# The event source: set exactly one of queue, stream and table. Their retention periods have no defaults, because a wrong default
# would cause keys to be deleted too early.

variable "queue" {
  description = <<-TEXT
    The aws_sqs_queue resource to read, standard or FIFO. Its visibility timeout must be at least six times the function's timeout,
    and its maxReceiveCount at least 5. We recommend 22, or on a FIFO queue enough receives to last four days. The aws_sqs_queue data
    source lacks these attributes, so for a queue that is managed elsewhere, pass an object with the actual values. A new queue's
    redrive policy is checked during the apply.
  TEXT
  type = object({
    arn                        = string
    name                       = string
    message_retention_seconds  = number
    visibility_timeout_seconds = number
    redrive_policy             = string
    fifo_queue                 = optional(bool)
  })
  default = null
  validation {
    condition     = length(concat(var.queue[*], var.stream[*], var.table[*])) == 1
    error_message = "Set exactly one of queue, stream and table."
  }
  validation {
    condition     = var.store == "postgres" || length(var.queue[*]) == 1
    error_message = "The inbox on DynamoDB reads only SQS, not a Kinesis stream or a table's stream. Set queue instead of stream or table."
  }
}

variable "dead_letter_queue" {
  description = "The aws_sqs_queue that the queue's redrive policy points to. Required if you set queue."
  type        = object({ arn = string, name = string, message_retention_seconds = number })
  default     = null
  validation {
    condition     = (var.dead_letter_queue == null) == (var.queue == null)
    error_message = "Set queue and dead_letter_queue together. Without a dead-letter queue, a message that keeps failing is lost."
  }
  validation {
    condition     = alltrue([for it in concat(var.queue[*].message_retention_seconds, var.dead_letter_queue[*].message_retention_seconds) : coalesce(it, 0) >= 60])
    error_message = "Set message_retention_seconds for both queues. If you do not know the value, use the SQS maximum, 1209600."
  }
}

variable "stream" {
  description = "The aws_kinesis_stream resource or data source to read, instead of a queue. Postgres only."
  type        = object({ arn = string, retention_period = number })
  default     = null
  validation {
    condition     = alltrue([for it in var.stream[*] : coalesce(it.retention_period, 0) >= 24])
    error_message = "Set retention_period to the stream's retention in hours, which is at least 24."
  }
}

variable "table" {
  description = "The aws_dynamodb_table resource or data source whose stream to read, instead of a queue. Postgres only."
  type        = object({ stream_arn = string })
  default     = null
  validation {
    condition     = alltrue([for it in var.table[*] : it.stream_arn != null && it.stream_arn != ""])
    error_message = "The table has no stream. Set its stream_enabled and stream_view_type."
  }
}

variable "store" {
  description = <<-TEXT
    Where the keys and your handler's writes are stored: postgres (the default) or dynamodb. Changing the store does not move
    existing keys.
  TEXT
  type        = string
  default     = "postgres"
  nullable    = false
  validation {
    condition     = contains(["postgres", "dynamodb"], var.store)
    error_message = "Set store to postgres or dynamodb."
  }
}

variable "key_table" {
  description = <<-TEXT
    DynamoDB only. An existing key table. By default, the module creates the table NAME-keys with on-demand billing, a TTL,
    point-in-time recovery and deletion protection. To add a second queue to a function, call the module again with another name,
    the same retention_days, and the first call's key_table.
  TEXT
  type        = object({ arn = string, name = string })
  default     = null
  validation {
    condition     = var.store == "dynamodb" || length(var.key_table[*]) == 0
    error_message = "Set store to dynamodb, or remove key_table."
  }
}

variable "write_to" {
  description = <<-TEXT
    DynamoDB only. The ARNs of the tables that your handler writes to. The function can write to them only inside a transaction.
    Grant read permissions yourself, and kms:Decrypt if a table uses a customer managed KMS key. Defaults to none.
  TEXT
  type        = list(string)
  default     = []
  nullable    = false
  validation {
    condition     = var.store == "dynamodb" || length(var.write_to) == 0
    error_message = "Set store to dynamodb, or remove write_to."
  }
}

variable "database" {
  description = <<-TEXT
    Required on Postgres. secret_arn is the full ARN of a secret with the username and password of the user that owns the tables.
    The functions read it at run time, so the password is never in a plan or the state. Set host, port and name if the secret does
    not contain them. schema defaults to lambda_inbox. For a private database, set both subnet_ids and security_group_ids. The
    subnets need access to Secrets Manager.
  TEXT
  type = object({
    secret_arn         = string
    host               = optional(string)
    port               = optional(number)
    name               = optional(string)
    schema             = optional(string, "lambda_inbox")
    subnet_ids         = optional(list(string), [])
    security_group_ids = optional(list(string), [])
  })
  default = null
  validation {
    condition     = length(var.database[*]) == (var.store == "postgres" ? 1 : 0)
    error_message = "Set database if the store is postgres, and omit it if the store is dynamodb."
  }
  validation {
    condition     = var.database == null || can(regex("^arn:[^:]+:secretsmanager:[^:]+:[0-9]{12}:secret:[^*]+-[A-Za-z0-9]{6}$", var.database.secret_arn))
    error_message = "Set secret_arn to the secret's full ARN, including the final hyphen and six characters."
  }
  validation {
    condition     = alltrue([for it in var.database[*] : (length(it.subnet_ids) == 0) == (length(it.security_group_ids) == 0)])
    error_message = "Set subnet_ids and security_group_ids together."
  }
}

variable "migrate" {
  description = <<-TEXT
    Required on Postgres. The code of the function that creates and upgrades the tables. zip is the path to the archive. runtime and
    handler default to the values for Rust. Set hash only if the zip is created during the apply. sql is an optional, idempotent
    script for your own tables. It works only in Node and Python.
  TEXT
  type = object({
    zip     = string
    runtime = optional(string, "provided.al2023")
    handler = optional(string, "bootstrap")
    hash    = optional(string)
    sql     = optional(string)
  })
  default = null
  validation {
    condition     = length(var.migrate[*]) == (var.store == "postgres" ? 1 : 0)
    error_message = "Set migrate if the store is postgres, and omit it if the store is dynamodb."
  }
  validation {
    condition     = alltrue([for it in var.migrate[*] : it.sql == null || !startswith(it.runtime, "provided")])
    error_message = "A Rust function would ignore sql. Create your tables in its code instead, using migrate_with."
  }
}

variable "prune" {
  description = <<-TEXT
    Required on Postgres. The code of the function that deletes old keys and sends messages left in the outbox. zip, runtime,
    handler and hash work as they do for migrate.
  TEXT
  type = object({
    zip     = string
    runtime = optional(string, "provided.al2023")
    handler = optional(string, "bootstrap")
    hash    = optional(string)
  })
  default = null
  validation {
    condition     = length(var.prune[*]) == (var.store == "postgres" ? 1 : 0)
    error_message = "Set prune if the store is postgres, and omit it if the store is dynamodb."
  }
}

variable "operate" {
  description = <<-TEXT
    Postgres only. Set zip to the path of lambda-inbox-operate-arm64.zip or lambda-inbox-operate-x86_64.zip to deploy the function
    through which inboxctl reaches a private database. It is not deployed by default. The function gets
    the architecture in the zip's name, or the value of architecture if the name has none. Set handler only if your own zip needs it.
  TEXT
  type        = object({ zip = string, handler = optional(string, "bootstrap"), hash = optional(string) })
  default     = null
  validation {
    condition     = var.store == "postgres" || length(var.operate[*]) == 0
    error_message = "Remove operate if the store is dynamodb, because inboxctl calls DynamoDB directly."
  }
}

variable "architecture" {
  description = "The architecture that the zips were built for: arm64 (the default) or x86_64."
  type        = string
  default     = "arm64"
  nullable    = false
}

variable "environment" {
  description = <<-TEXT
    Additional environment variables for the module's functions, such as LAMBDA_INBOX_DB_CA. They are stored in the state, so do not
    include passwords. Defaults to none.
  TEXT
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "permissions_boundary" {
  description = <<-TEXT
    The ARN of an IAM policy to set as the permissions boundary of the roles that the module creates for its migrate, prune and
    operate functions. It must allow the actions in those roles' policies. By default, they have no boundary.
  TEXT
  type        = string
  default     = null
}

variable "log_kms_key_arn" {
  description = <<-TEXT
    The ARN of a KMS key that encrypts the logs of the module's functions. Its key policy must allow the service principal
    logs.REGION.amazonaws.com to use it. By default, CloudWatch Logs encrypts them with its own key.
  TEXT
  type        = string
  default     = null
}

variable "retention_days" {
  description = <<-TEXT
    How long keys are kept, in whole days. Defaults to 28, or on a FIFO queue to as much as 42, which covers both queues and one
    redrive. The plan fails if the source can redeliver a message for longer than that. The module cannot know how late your
    producers resend messages or how often you redrive, so add that time yourself.
  TEXT
  type        = number
  default     = null
  validation {
    condition     = alltrue([for days in var.retention_days[*] : days == floor(days)])
    error_message = "Set retention_days to a whole number."
  }
}

variable "mapping" {
  description = <<-TEXT
    Settings for the event source mapping. Set enabled to false to pause the consumer. batch_size defaults to 10, or to 1 on a
    FIFO queue, whose maximum is 10. On a standard queue, a larger batch adds a one-second batching window. maximum_concurrency applies
    only to queues and defaults to 10. alias is the function alias to invoke. start_at is the time at which to start reading a
    Kinesis stream, such as 2027-01-31T12:00:00Z, and defaults to the oldest record. Once you have set start_at, do not change or
    remove it.
  TEXT
  type = object({
    enabled             = optional(bool, true)
    batch_size          = optional(number)
    maximum_concurrency = optional(number)
    alias               = optional(string)
    start_at            = optional(string)
  })
  default  = {}
  nullable = false
}

variable "poison_retry_seconds" {
  description = <<-TEXT
    Queues only. Retries a poison or mismatched message after this many seconds, so that it reaches the dead-letter queue sooner and
    without the rest of its FIFO group. The module grants sqs:ChangeMessageVisibility, and adds LAMBDA_INBOX_POISON_RETRY_S to its
    environment output, which you must pass to your function. The function needs a network route to SQS, and in Node and Python its
    inbox needs the sqs option. Use it with a maxReceiveCount of 22, also on a FIFO queue. By default, such a message is retried after
    the visibility timeout.
  TEXT
  type        = number
  default     = null
  validation {
    condition     = alltrue([for seconds in var.poison_retry_seconds[*] : seconds == floor(seconds) && seconds >= 1 && seconds <= 39600])
    error_message = "Set poison_retry_seconds to a whole number from 1 to 39600."
  }
  validation {
    condition     = var.poison_retry_seconds == null || length(var.queue[*]) == 1
    error_message = "Remove poison_retry_seconds, because it works only with a queue."
  }
}

variable "retry_pause_max_seconds" {
  description = <<-TEXT
    Queues only. Enables backoff with this maximum retry delay, such as 3600. The module grants sqs:ChangeMessageVisibility, and adds
    LAMBDA_INBOX_RETRY_PAUSE_MAX_S to its environment output. On a FIFO queue, it also makes the alarm for failures cover three such
    delays, so that the alarm detects a blocked group. The function needs a network route to SQS, and in Node and Python its inbox
    needs the sqs option. By default, backoff is disabled.
  TEXT
  type        = number
  default     = null
  validation {
    condition     = alltrue([for seconds in var.retry_pause_max_seconds[*] : seconds == floor(seconds) && seconds >= 1 && seconds <= 39600])
    error_message = "Set retry_pause_max_seconds to a whole number from 1 to 39600."
  }
  validation {
    condition     = var.retry_pause_max_seconds == null || length(var.queue[*]) == 1
    error_message = "Remove retry_pause_max_seconds, because it works only with a queue."
  }
}

variable "publish_to" {
  description = <<-TEXT
    Postgres only. The ARNs of the queues and topics that your handler publishes to through the outbox. Your function gets
    permission to send to them, and the prune function sends any remaining messages every minute. If a destination uses a customer
    managed KMS key, grant kms:Decrypt and kms:GenerateDataKey to your function's role, prune_role_name and operate_role_name.
    The environment output makes your function send after each batch. The apply fails if the network has no route to them.
    Defaults to none.
  TEXT
  type        = list(string)
  default     = []
  nullable    = false
  validation {
    condition     = alltrue([for it in var.publish_to : can(regex("^arn:[^:]+:(sqs|sns):[^:]+:[0-9]{12}:[A-Za-z0-9_.-]+$", it))])
    error_message = "Set publish_to to the ARNs of SQS queues and SNS topics, not their URLs or names."
  }
  validation {
    condition     = var.store == "postgres" || length(var.publish_to) == 0
    error_message = "The inbox on DynamoDB has no outbox. Remove publish_to, return a Put among the handler's writes, and read that table's stream."
  }
}

variable "alarm_topic_arn" {
  description = "The ARN of the SNS topic that the alarms notify, or none to deploy without notifications."
  type        = string
}

variable "accept" {
  description = "The codes of warnings to suppress. The only code is fifo-group-overtaken. Defaults to none."
  type        = set(string)
  default     = []
  nullable    = false
}

variable "omit_alarms" {
  description = <<-TEXT
    The alarms to omit, by their names in alarms-and-rights.json. Defaults to none. If the queue is in another account, omit
    OldestMessage and DeadLetters, and create them in that account.
  TEXT
  type        = set(string)
  default     = []
  nullable    = false
}
