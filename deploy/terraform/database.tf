# How a function logs in, and the tables.
#
# Nothing here may refer to var.function or to the source, because the consumer can wait for the migration through an output.

data "aws_partition" "current" {}

locals {
  database_variables = !local.on_postgres ? {} : {
    for name, value in {
      LAMBDA_INBOX_DB_SECRET_ARN = var.database.secret_arn
      LAMBDA_INBOX_DB_HOST       = var.database.host
      LAMBDA_INBOX_DB_PORT       = var.database.port
      LAMBDA_INBOX_DB_NAME       = var.database.name
      LAMBDA_INBOX_SCHEMA        = var.database.schema
    } : name => tostring(value) if value != null
  }

  secret_statements = flatten([for arn in var.database[*].secret_arn : [
    { Effect = "Allow", Action = local.rights.secret, Resource = arn },
    # We do not know the secret's key. The condition allows any key, but only for this secret.
    {
      Effect   = "Allow"
      Action   = local.rights.secretKey
      Resource = "*"
      Condition = {
        StringEquals = {
          "kms:ViaService"                  = "secretsmanager.${split(":", arn)[3]}.${data.aws_partition.current.dns_suffix}"
          "kms:EncryptionContext:SecretARN" = arn
        }
      }
    },
  ]])
  # Lambda needs these rights to join a VPC. The function's own code is denied them.
  network_statements = [
    { Effect = "Allow", Action = local.rights.network, Resource = "*" },
    { Effect = "Deny", Action = local.rights.network, Resource = "*", Condition = { Null = { "lambda:SourceFunctionArn" = "false" } } },
  ]
  database_statements = concat(local.secret_statements, [for it in local.network_statements : it if length(flatten(var.database[*].subnet_ids)) > 0])

  # What the module's functions have in common.
  shared = {
    architecture         = var.architecture
    memory               = local.defaults.memory
    log_days             = local.defaults.logRetentionDays
    log_actions          = local.rights.logs
    log_key_arn          = var.log_kms_key_arn
    permissions_boundary = var.permissions_boundary
    statements           = local.database_statements
    variables            = merge(var.environment, local.database_variables)
    subnet_ids           = local.on_postgres ? var.database.subnet_ids : []
    security_group_ids   = local.on_postgres ? var.database.security_group_ids : []
  }
}

module "migrate" {
  source  = "./function"
  count   = local.on_postgres ? 1 : 0
  name    = "${local.name}-migrate"
  code    = var.migrate
  timeout = local.defaults.migrateTimeout
  shared  = local.shared
  # The function runs only the script with this hash, and fails if its network has no route to the outbox's destinations.
  variables = merge({ for sql in var.migrate.sql[*] : "LAMBDA_INBOX_SQL_SHA256" => sha256(sql) }, local.outbox_variables)
}

# A destroy does not invoke the function, so the tables and their keys stay. If the migration fails, the next apply tries again.
resource "aws_lambda_invocation" "migrate" {
  count         = local.on_postgres ? 1 : 0
  function_name = module.migrate[0].name
  input         = jsonencode({ for sql in var.migrate.sql[*] : "sql" => sql })
  triggers = {
    code     = module.migrate[0].hash
    settings = sha256(jsonencode([var.migrate.handler, merge(local.shared.variables, local.outbox_variables)]))
  }
}
