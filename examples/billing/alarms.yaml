# The alarms that lambda-inbox recommends. Your template deploys them as a nested stack, and you rarely need to edit this file.
AWSTemplateFormatVersion: "2010-09-09"
Description: The alarms for billing

Parameters:
  TopicArn:
    Type: String
  Relay:
    Type: String
    Description: Whether a schedule sends the outbox every minute
    AllowedValues: ["true", "false"]
    Default: "false"
  Queue:
    Type: String
  DeadLetters:
    Type: String
  Consumer:
    Type: String
  Prune:
    Type: String

Conditions:
  HasTopic: !Not [!Equals [!Ref TopicArn, none]]
  HasRelay: !Equals [!Ref Relay, "true"]

Resources:
  OldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The oldest message has been waiting too long. The consumer is paused or cannot keep up, or a FIFO message group
        is blocked. See "Messages wait too long" in lambda-inbox's docs/guide/operating.md. On a FIFO queue, start with
        "A FIFO group is blocked" on that page.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !Ref Queue }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 5
      DatapointsToAlarm: 5
      ComparisonOperator: GreaterThanThreshold
      Threshold: 900
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  DeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        There are messages in the dead-letter queue. If the consumer uses the default key, do not redrive them from the
        SQS console, because they could be processed twice. See "Messages in the DLQ" in lambda-inbox's
        docs/guide/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !Ref DeadLetters }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  FailuresAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Messages are failing repeatedly. The consumer's log shows each message and the reason. With a long function
        timeout, or with backoff on a FIFO queue, this alarm stays in the ALARM state for hours after the last failure,
        and does not fire again for new failures during that time. See "Messages keep failing" in lambda-inbox's
        docs/guide/operating.md. On a FIFO queue, start with "A FIFO group is blocked" on that page.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.failed
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 4 # The periods must cover three visibility timeouts.
      DatapointsToAlarm: 3
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  PoisonAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The consumer received a message that can never be processed, or a call to another service has an unknown outcome
        and no check. Its log shows the message and the reason. See "Poison and mismatched messages" in lambda-inbox's
        docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.poison
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  UnknownOutcomesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Replies to COMMIT have been getting lost for 15 minutes. The database or the network connection to it is
        unstable. See "Commits are not confirmed" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.unknown
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 3
      DatapointsToAlarm: 3
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  MismatchesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A message arrived with a known key but a different body. Either a producer is reusing IDs, or the key is not
        specific enough. See "Poison and mismatched messages" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.mismatches
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
  BoundaryViolationsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Messages are failing because of a bug in a handler. If the log contains HAPPENS AGAIN, each delivery repeats the
        handler's writes, so disable the event source mapping now. Writes can also be repeated if the consumer connects
        through a proxy. See "A handler breaks its transaction" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.boundary_violations
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
  WeakIdsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A producer is sending IDs that do not uniquely identify its events. Every such message is processed, even if the
        producer sent it twice. See "A producer sends weak IDs" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.weak_ids
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 3600
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
  SharedNameAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Either another function uses this consumer's name, or this function's consumer name has changed. If two
        functions share a name, neither processes the events that the other received first, so those events fail or are
        skipped. If the name has changed, the new name has no keys, so duplicates are processed again. See "Two
        functions under one name" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.shared_names
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 3600
      EvaluationPeriods: 24
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
  OutageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The consumer cannot use the database, and its log shows why. Lambda keeps polling, and every attempt counts
        toward maxReceiveCount. If the outage could last an hour, disable the event source mapping. See "An outage" in
        lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.outages
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 60
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  ConsumerErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Entire invocations of the consumer are failing, because the database is unavailable or the function is timing
        out or crashing. See "Invocations fail" in lambda-inbox's docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 4 # The periods must cover three visibility timeouts.
      DatapointsToAlarm: 2
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  RecursionAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Lambda has detected a recursive loop and stopped invoking the consumer for that chain of messages. This happens
        after about 16 invocations, and other messages in the same batch may fail too. Messages in the loop have a high
        count after Lineage= in their trace header. If the chain is intentional, run aws lambda
        put-function-recursion-config --function-name CONSUMER --recursive-loop Allow, and also set RecursiveLoop in
        your template. After that, nothing stops an infinite loop. See "Lambda has stopped a loop" in lambda-inbox's
        docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: RecursiveInvocationsDropped
      Dimensions: [{ Name: FunctionName, Value: !Ref Consumer }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      DatapointsToAlarm: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
  OutboxAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A message has been in the outbox for more than ten minutes, or no function is sending the outbox. See "Messages
        in the outbox" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.outbox.oldest
      Dimensions: [{ Name: function_name, Value: !Ref Prune }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: !If [HasRelay, 2, 1]
      DatapointsToAlarm: !If [HasRelay, 2, 1]
      ComparisonOperator: GreaterThanThreshold
      Threshold: 600
      TreatMissingData: !If [HasRelay, breaching, ignore]
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
  PruneNotFinishedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The prune function has not completed a run in the last 12 to 24 hours, or this is a new stack and it has not run
        yet. Its schedule may be disabled, its consumer name may be wrong, or it may be failing or falling behind. If it
        is running, its log shows the reason. See "The prune does not finish" in lambda-inbox's docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.prune.finished
      Dimensions: [{ Name: function_name, Value: !Ref Prune }]
      Statistic: Maximum
      Period: 21600
      EvaluationPeriods: 2
      DatapointsToAlarm: 2
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      TreatMissingData: breaching
      AlarmActions: !If [HasTopic, [!Ref TopicArn], []]
      OKActions: !If [HasTopic, [!Ref TopicArn], []]
