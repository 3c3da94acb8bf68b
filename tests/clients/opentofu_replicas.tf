# Tables in two regions, through the first region's endpoint.

resource "aws_dynamodb_table" "pitr" {
  name             = "pitr"
  hash_key         = "id"
  billing_mode     = "PAY_PER_REQUEST"
  stream_enabled   = true
  stream_view_type = "NEW_AND_OLD_IMAGES"
  attribute {
    name = "id"
    type = "S"
  }
  point_in_time_recovery { enabled = true }
  replica { region_name = "eu-west-1" }
}

resource "aws_dynamodb_table" "tags" {
  name             = "tags"
  hash_key         = "id"
  billing_mode     = "PAY_PER_REQUEST"
  stream_enabled   = true
  stream_view_type = "NEW_AND_OLD_IMAGES"
  tags             = { a = "b" }
  attribute {
    name = "id"
    type = "S"
  }
  replica {
    region_name            = "eu-west-1"
    propagate_tags         = true
    point_in_time_recovery = true
  }
}

resource "aws_dynamodb_table" "europe" {
  region       = "eu-west-1"
  name         = "europe"
  hash_key     = "id"
  billing_mode = "PAY_PER_REQUEST"
  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_dynamodb_contributor_insights" "europe" { # its id contains the account
  region     = "eu-west-1"
  table_name = aws_dynamodb_table.europe.name
}

resource "aws_lambda_event_source_mapping" "replica" {
  region            = "eu-west-1"
  event_source_arn  = one(aws_dynamodb_table.pitr.replica).stream_arn
  function_name     = "count"
  starting_position = "LATEST"
}

data "aws_dynamodb_table" "replica" {
  for_each   = toset(["pitr", "tags"])
  region     = "eu-west-1"
  name       = each.key
  depends_on = [aws_dynamodb_table.pitr, aws_dynamodb_table.tags]
}

output "regions" {
  value = {
    table  = split(":", aws_dynamodb_table.europe.arn)[3]
    stream = split(":", one(aws_dynamodb_table.pitr.replica).stream_arn)[3]
  }
}

output "replicas" {
  value = {
    for name, table in data.aws_dynamodb_table.replica :
    name => { recovery = table.point_in_time_recovery[0].enabled, tags = table.tags }
  }
}
