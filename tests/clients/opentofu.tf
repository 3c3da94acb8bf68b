variable "changed" { default = false }

resource "aws_dynamodb_table" "orders" {
  name             = "opentofu-orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "id"
  stream_enabled   = true
  stream_view_type = "NEW_IMAGE"
  tags             = { team = "shop" }

  attribute {
    name = "id"
    type = "S"
  }
  ttl {
    attribute_name = "expires"
    enabled        = true
  }
  server_side_encryption { # the provider asks KMS for the default key
    enabled = true
  }
  point_in_time_recovery {
    enabled = true
  }
}

resource "aws_dynamodb_table" "scaled" {
  name           = "opentofu-scaled"
  hash_key       = "id"
  read_capacity  = 5
  write_capacity = 5

  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_appautoscaling_target" "reads" {
  service_namespace  = "dynamodb"
  resource_id        = "table/${aws_dynamodb_table.scaled.name}"
  scalable_dimension = "dynamodb:table:ReadCapacityUnits"
  min_capacity       = 5
  max_capacity       = 100
  tags               = { team = "shop" }
}

resource "aws_appautoscaling_policy" "reads" {
  name               = "reads"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = "dynamodb"
  resource_id        = aws_appautoscaling_target.reads.resource_id
  scalable_dimension = aws_appautoscaling_target.reads.scalable_dimension

  target_tracking_scaling_policy_configuration {
    target_value = 70
    predefined_metric_specification {
      predefined_metric_type = "DynamoDBReadCapacityUtilization"
    }
  }
}

resource "aws_lambda_event_source_mapping" "plain" {
  event_source_arn  = aws_dynamodb_table.orders.stream_arn
  function_name     = "arn:aws:lambda:us-east-1:000000000000:function:plain:live"
  starting_position = "TRIM_HORIZON"
}

resource "aws_lambda_event_source_mapping" "options" {
  event_source_arn                   = aws_dynamodb_table.orders.stream_arn
  function_name                      = var.changed ? "sum" : "count"
  starting_position                  = "LATEST"
  enabled                            = !var.changed
  batch_size                         = var.changed ? 5 : 50
  maximum_batching_window_in_seconds = 1
  maximum_retry_attempts             = 0
  maximum_record_age_in_seconds      = 600
  parallelization_factor             = 2
  bisect_batch_on_function_error     = true
  function_response_types            = var.changed ? [] : ["ReportBatchItemFailures"]
  tags                               = var.changed ? { stage = "test" } : { team = "shop" }

  destination_config {
    on_failure { destination_arn = "arn:aws:sqs:us-east-1:000000000000:dead" }
  }

  dynamic "filter_criteria" {
    for_each = var.changed ? [] : [1]
    content {
      filter { pattern = jsonencode({ eventName = ["INSERT"] }) }
    }
  }
}

resource "aws_cloudformation_stack" "shop" {
  name = "shop"
  template_body = jsonencode({ Resources = { Carts = {
    Type = "AWS::DynamoDB::Table"
    Properties = {
      BillingMode          = "PAY_PER_REQUEST"
      KeySchema            = [{ AttributeName = "id", KeyType = "HASH" }]
      AttributeDefinitions = [{ AttributeName = "id", AttributeType = "S" }]
    }
  } } })
}

output "recovery" {
  value = aws_dynamodb_table.orders.point_in_time_recovery[0].enabled
}
