# The resources that docs/guide/deploying.md#with-terraform expects its reader to have.

variable "owner_secret_arn" {}

resource "aws_lambda_function" "payments" {
  function_name = "payments"
  role          = "arn:aws:iam::000000000000:role/payments"
  filename      = "code.zip"
  runtime       = "nodejs24.x"
  handler       = "index.handler"
  timeout       = 30
  # environment
}

resource "aws_sqs_queue" "payments" {
  visibility_timeout_seconds = 180
  redrive_policy             = jsonencode({ deadLetterTargetArn = aws_sqs_queue.payments_dead_letters.arn, maxReceiveCount = 22 })
}

resource "aws_sqs_queue" "payments_dead_letters" {
  message_retention_seconds = 14 * 86400
}

resource "aws_db_instance" "shop" {
  instance_class = "db.t4g.micro"
}

resource "aws_dynamodb_table" "accounts" {
  name         = "accounts"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"
  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_sns_topic" "alarms" {}
