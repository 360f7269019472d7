# What a team has beside the module. All of it is new, so a plan knows no ARN.

resource "aws_iam_role" "consumer" {
  path               = "/team/"
  assume_role_policy = jsonencode({ Version = "2012-10-17", Statement = [] })
}

resource "aws_lambda_function" "consumer" {
  function_name = "orders"
  role          = aws_iam_role.consumer.arn
  filename      = "code.zip"
  runtime       = "python3.13"
  handler       = "orders.handler"
  timeout       = 60
  environment {
    variables = { TOKEN = sensitive("a token") }
  }
}

resource "aws_sqs_queue" "orders" {
  name                       = "orders"
  visibility_timeout_seconds = 730
  message_retention_seconds  = 6 * 86400 + 1
  redrive_policy             = jsonencode({ deadLetterTargetArn = aws_sqs_queue.dead.arn, maxReceiveCount = 21 })
}

resource "aws_sqs_queue" "dead" {
  name                      = "dead"
  message_retention_seconds = 14 * 86400
}

resource "aws_kinesis_stream" "orders" {
  name             = "orders"
  shard_count      = 1
  retention_period = 25
}

resource "aws_dynamodb_table" "orders" {
  name             = "orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "id"
  stream_enabled   = true
  stream_view_type = "NEW_IMAGE"
  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_sns_topic" "news" {}

resource "aws_secretsmanager_secret" "owner" {}

# Its id is a text that no plan knows.
resource "terraform_data" "later" {}
