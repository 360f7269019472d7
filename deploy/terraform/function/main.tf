# One of the functions migrate, prune and operate, with its role and its log group.

variable "name" {
  type = string
}

variable "code" {
  type = object({ zip = string, runtime = string, handler = string, hash = string })
}

variable "timeout" {
  type = number
}

variable "shared" {
  description = "The settings that all three functions have. See database.tf."
  type        = any
}

variable "statements" {
  description = "The IAM statements that only this function has."
  type        = any
  default     = []
}

variable "variables" {
  description = "The environment variables that only this function has."
  type        = map(string)
  default     = {}
}

resource "aws_cloudwatch_log_group" "function" {
  name              = "/aws/lambda/${var.name}"
  retention_in_days = var.shared.log_days
  kms_key_id        = var.shared.log_key_arn
}

# A role's name must be unique across regions, so it gets a suffix.
resource "aws_iam_role" "function" {
  name_prefix          = "${substr(var.name, 0, 37)}-"
  permissions_boundary = var.shared.permissions_boundary
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "lambda.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "function" {
  name = "inbox"
  role = aws_iam_role.function.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(
      [{ Effect = "Allow", Action = var.shared.log_actions, Resource = "${aws_cloudwatch_log_group.function.arn}:*" }],
      # Source: Amazon CloudWatch Logs User Guide, "Encrypt log data in CloudWatch Logs using AWS Key Management Service".
      [for key in var.shared.log_key_arn[*] : {
        Effect    = "Allow"
        Action    = ["kms:Decrypt", "kms:DescribeKey", "kms:Encrypt", "kms:GenerateDataKey*", "kms:ReEncrypt*"]
        Resource  = key
        Condition = { StringLike = { "kms:ViaService" = "logs.*" } }
      }],
      var.shared.statements,
      var.statements,
    )
  })
}

resource "aws_lambda_function" "function" {
  function_name    = var.name
  role             = aws_iam_role.function.arn
  filename         = var.code.zip
  source_code_hash = var.code.hash == null ? filebase64sha256(var.code.zip) : var.code.hash
  runtime          = var.code.runtime
  handler          = var.code.handler
  architectures    = [var.shared.architecture]
  timeout          = var.timeout
  memory_size      = var.shared.memory

  environment {
    variables = merge(var.shared.variables, var.variables)
  }
  logging_config {
    log_format            = "JSON"
    application_log_level = "INFO"
  }
  # With empty lists, the function is in no VPC.
  vpc_config {
    subnet_ids         = var.shared.subnet_ids
    security_group_ids = var.shared.security_group_ids
  }

  depends_on = [aws_iam_role_policy.function]
}

output "name" {
  value = aws_lambda_function.function.function_name
}

output "arn" {
  value = aws_lambda_function.function.arn
}

output "role" {
  value = aws_iam_role.function.name
}

output "hash" {
  value = aws_lambda_function.function.source_code_hash
}
