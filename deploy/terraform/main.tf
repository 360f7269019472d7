# Deploys what a consumer needs around its function. See docs/guide/deploying.md#with-terraform.
#
# The migration runs again whenever its zip, sql, environment or the database changes. If it fails, the next apply retries it. After
# you restore a database at the same address, run `terraform apply -replace='module.inbox.aws_lambda_invocation.migrate[0]'`.
#
# A destroy leaves your source, the tables and the keys in place, so a later apply processes nothing twice, but messages left in the
# source eventually expire. These resources can make a destroy fail:
# - A stream's bucket of discarded records, until you empty it.
# - The DynamoDB key table, whose deletion protection also blocks a change of name. To keep the table and continue, run `terraform
#   state rm module.inbox.aws_dynamodb_table.keys`. To use it again, pass it as key_table.
# - Leftover network interfaces, because Terraform deletes a function's role before Lambda has used it to delete them. Wait 30
#   minutes, list them with this command, and delete each with `aws ec2 delete-network-interface --network-interface-id ID`:
#     aws ec2 describe-network-interfaces --query 'NetworkInterfaces[].[NetworkInterfaceId, Description]' --output text \
#       --filters Name=group-id,Values=SECURITY_GROUP Name=status,Values=available 'Name=description,Values=AWS Lambda VPC ENI*'
#
# An ARN may be unknown until the apply. So count and for_each depend only on whether an object is set, or on a list's length.

locals {
  list     = jsondecode(file("${path.module}/alarms-and-rights.json"))
  defaults = local.list.defaults
  rights   = local.list.rights

  name        = coalesce(var.name, var.consumer)
  on_postgres = var.store == "postgres"
  publishes   = length(var.publish_to) > 0

  # A comparison with null would be sensitive if an ARN is, and for_each would refuse it.
  is_queue = length(var.queue[*]) > 0
  # A FIFO queue has the same alarms and rights as a standard one.
  source = local.is_queue ? "sqs" : length(var.stream[*]) > 0 ? "kinesis" : "dynamodb"

  # How long the source can deliver a message again, rounded up. Dead letters count, because somebody may send them back.
  lifetime_days = ceil(sum(concat(
    var.queue[*].message_retention_seconds,
    var.dead_letter_queue[*].message_retention_seconds,
    [for it in var.stream[*] : it.retention_period * 3600],
    [for it in var.table[*] : 24 * 3600],
  )) / 86400)

  # A FIFO message's age resets in the dead-letter queue, and after a redrive the message can wait in its queue again.
  fifo_days      = local.is_fifo ? local.lifetime_days + ceil(var.queue.message_retention_seconds / 86400) : 0
  retention_days = coalesce(var.retention_days, max(28, local.fifo_days))
}
