"""What must hold for the database's stack, with every combination of parameters that changes its resources."""

import pathlib
import re
import sys
import unittest
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).parent))

from expanded import CONSUMER, DATABASE, PSEUDO, ROOT, outputs, refusals, resources, source
from support import DATABASE_OUTPUTS, DATABASES, NETWORK, Refusing, logical_ids, of_type, on_every_database


class Database(unittest.TestCase, Refusing):
    @on_every_database
    def test_the_database_is_private_encrypted_and_not_deleted_by_mistake(self, parameters, found):
        (name, database), = of_type(found, "AWS::RDS::DBInstance").items()
        self.assertIs(database["PubliclyAccessible"], False)
        self.assertIs(database["StorageEncrypted"], True)
        self.assertIs(database["DeletionProtection"], True)
        self.assertIs(database["EnableIAMDatabaseAuthentication"], True)
        login = (database.get("ManageMasterUserPassword"), database.get("MasterUserAuthenticationType"))
        self.assertEqual(login, (None, "iam-db-auth") if "OwnerLogin" in parameters else (True, None))
        self.assertNotIn("MasterUserPassword", database)
        for policy in ("DeletionPolicy", "UpdateReplacePolicy"):
            self.assertEqual(found[name][policy], "Snapshot")

    @on_every_database
    def test_storage_can_grow_to_ten_times_its_size(self, parameters, _found):
        allowed = source(DATABASE)["Parameters"]["DatabaseStorage"]
        for size in (allowed["MinValue"], allowed["MaxValue"]):
            database = resources(parameters | {"DatabaseStorage": str(size)}, DATABASE)["Database"]["Properties"]
            initial, limit = int(database["AllocatedStorage"]), int(database["MaxAllocatedStorage"])
            self.assertEqual((initial, limit), (size, 10 * size))
            # RDS's limit.
            self.assertLessEqual(limit, 65536)

    @on_every_database
    def test_its_outputs_are_parameters_of_the_consumers_stack(self, parameters, found):
        """So one command hands them on. Two are for the projects of `init`, and SAM ignores a value that its template does not take."""
        made = outputs(parameters, DATABASE)
        self.assertEqual((made.pop("DatabaseHost"), made.pop("VpcId")), ("Database.Endpoint.Address", parameters.get("VpcId", "Vpc")))
        self.assertLessEqual(set(made), set(source(CONSUMER)["Parameters"]))
        proxy = ",Proxy.Endpoint" if "DatabaseProxy" in parameters else ""
        self.assertEqual(made["Database"], f"Database.Endpoint.Address{proxy}")
        reaches_sqs = {"SqsEndpoint", "InternetAccess"} & set(parameters)
        expected = None if "VpcId" in parameters else "true" if reaches_sqs else "false"
        self.assertEqual(made.get("ReachesSqs"), expected)

    def test_it_has_a_standby_unless_that_is_refused(self):
        found = [resources(it, DATABASE)["Database"]["Properties"]["MultiAZ"] for it in ({}, {"DatabaseMultiAz": "false"})]
        self.assertEqual(found, [True, False])

    def test_its_log_has_no_failed_statements_and_is_not_exported_to_a_group_that_never_expires(self):
        for version, family in ("17", "postgres17"), ("15.7", "postgres15"):
            found = resources({"DatabaseVersion": version}, DATABASE)
            database = found["Database"]["Properties"]
            group = found[database["DBParameterGroupName"]]["Properties"]
            self.assertEqual((group["Family"], group["Parameters"]["log_min_error_statement"]), (family, "panic"))
            self.assertNotIn("EnableCloudwatchLogsExports", database)

    def test_it_takes_the_values_of_the_free_plan(self):
        free = {"DatabaseClass": "db.t3.micro", "DatabaseBackupDays": "1", "DatabaseMultiAz": "false"}
        self.assertEqual(refusals(free, DATABASE), [])
        days = [int(resources(it, DATABASE)["Database"]["Properties"]["BackupRetentionPeriod"]) for it in (free, {})]
        self.assertEqual(days, [1, 7])

    def test_with_a_standby_the_secret_can_be_read_in_both_zones(self):
        endpoint = resources({"DatabaseMultiAz": "true"}, DATABASE)["SecretsManagerEndpoint"]
        self.assertEqual(endpoint["Properties"]["SubnetIds"], ["SubnetA", "SubnetB"])

    @on_every_database
    def test_nothing_comes_in_from_an_address(self, parameters, found):
        for group in of_type(found, "AWS::EC2::SecurityGroup").values():
            self.assertNotIn("SecurityGroupIngress", group)
        for rule in of_type(found, "AWS::EC2::SecurityGroupIngress").values():
            self.assertIn("SourceSecurityGroupId", rule)
            self.assertFalse({"CidrIp", "CidrIpv6"} & set(rule))

    @on_every_database
    def test_whoever_may_reach_a_group_is_let_in_there(self, parameters, found):
        """A rule on one side alone is a function that times out."""
        out = {
            (rule["GroupId"], rule["DestinationSecurityGroupId"], rule["FromPort"])
            for rule in of_type(found, "AWS::EC2::SecurityGroupEgress").values()
        }
        into = {
            (rule["SourceSecurityGroupId"], rule["GroupId"], rule["FromPort"])
            for rule in of_type(found, "AWS::EC2::SecurityGroupIngress").values()
        }
        # Functions may reach every address at this port.
        endpoints = {("FunctionsSecurityGroup", "EndpointSecurityGroup", 443)} if "VpcId" not in parameters else set()
        self.assertEqual(out | endpoints, into)
        self.assertIn(("FunctionsSecurityGroup", "DatabaseSecurityGroup", 5432), out)

    @on_every_database
    def test_a_new_network_leads_to_what_was_asked_for_and_nowhere_else(self, parameters, found):
        services = [str(it["ServiceName"]).rpartition(".")[2] for it in of_type(found, "AWS::EC2::VPCEndpoint").values()]
        expected = [] if "VpcId" in parameters else ["s3"] + ["secretsmanager"] * ("OwnerLogin" not in parameters)
        self.assertEqual(sorted(services), sorted(expected + ["sqs"] * ("SqsEndpoint" in parameters)))
        has_gateway = "InternetAccess" in parameters
        self.assertEqual(len(of_type(found, "AWS::EC2::InternetGateway")), int(has_gateway))
        routes = {it["RouteTableId"]: it.get("NatGatewayId") for it in of_type(found, "AWS::EC2::Route").values()}
        self.assertEqual(routes, {"PublicRouteTable": None, "RouteTable": "NatGateway"} if has_gateway else {})

    @on_every_database
    def test_a_second_stack_in_the_account_has_names_of_its_own(self, parameters, found):
        for proxy in of_type(found, "AWS::RDS::DBProxy").values():
            # RDS's rule; the stack's own name may break it.
            self.assertRegex(proxy["DBProxyName"], r"^(?=.{1,63}$)[a-zA-Z](-?[a-zA-Z0-9]+)*$")
            self.assertTrue(proxy["DBProxyName"].endswith(PSEUDO["AWS::StackId"].rpartition("/")[2]))

    def test_the_migration_logs_in_as_a_master_user_without_a_password(self):
        parameters = DATABASES["an owner without a password"]
        owner = outputs(parameters, DATABASE)["OwnerSecretArn"].replace("Database.DbiResourceId", "db-K7Q2")
        consumer = DATABASE_OUTPUTS | {"OwnerSecretArn": owner}
        self.assertEqual(refusals(consumer), [])
        found = resources(consumer)
        variables = found["MigrateFunction"]["Properties"]["Environment"]["Variables"]
        master = resources(parameters, DATABASE)["Database"]["Properties"]["MasterUsername"]
        self.assertEqual([variables.get(f"LAMBDA_INBOX_DB_{it}") for it in ("USER", "AUTH", "SECRET_ARN")], [master, "iam", None])
        policies = {it["PolicyName"]: it["PolicyDocument"]["Statement"] for it in found["MigrateRole"]["Properties"]["Policies"]}
        self.assertEqual(set(policies), {"logs", "database", "network"})
        self.assertEqual(policies["database"], [{"Effect": "Allow", "Action": "rds-db:connect", "Resource": owner}])

    def test_the_role_of_the_proxy_asks_for_no_global_condition_key(self):
        """RDS Proxy supports none."""
        role = resources(DATABASES["a proxy"], DATABASE)["ProxyRole"]["Properties"]
        self.assertNotIn("'aws:", str(role))

    def test_the_proxy_gets_other_zones_and_no_subnet_moves(self):
        """CloudFormation replaces a subnet whose zone or addresses change, and a proxy whose subnets do."""
        usual = {"SubnetA": ("zone-a", "10.4.0.0/25"), "SubnetB": ("zone-b", "10.4.0.128/25"), "PublicSubnet": ("zone-a", "10.4.1.0/25")}
        own = {"ProxySubnetA": ("use1-az1", "10.4.1.128/26"), "ProxySubnetB": ("use1-az4", "10.4.1.192/26")}
        for stack, more in (("a proxy", {}), ("a proxy in zones of its own", own)):
            found = resources(DATABASES[stack] | {"VpcCidr": "10.4.0.0/23", "InternetAccess": "true"}, DATABASE)
            subnets = of_type(found, "AWS::EC2::Subnet").items()
            places = {name: (it.get("AvailabilityZone") or it["AvailabilityZoneId"], it["CidrBlock"]) for name, it in subnets}
            self.assertEqual(places, usual | more)
            self.assertEqual(found["Proxy"]["Properties"]["VpcSubnetIds"], list(more) or ["SubnetA", "SubnetB"])

    def test_postgres_14_is_allowed_and_its_price_is_named(self):
        self.assertEqual(refusals({"DatabaseVersion": "14"}, DATABASE), [])
        self.assertIn("extended support", source(DATABASE)["Parameters"]["DatabaseVersion"]["Description"])

    def test_what_cannot_work_is_refused_before_anything_is_deployed_and_says_why(self):
        cases = [
            ({"DatabaseVersion": "13"}, "14 to 18"),
            ({"DatabaseStorage": "6001"}, "from 20 to 6000"),
            (NETWORK | {"SubnetIds": "subnet-0123456789abcdef0"}, "two or more"),
            (NETWORK | {"SubnetIds": ""}, "Set SubnetIds"),
            (NETWORK | {"VpcId": ""}, "Set VpcId"),
            ({"ProxyZoneIds": "use1-az1,use1-az3"}, "neither use1-az3"),
            ({"ProxyZoneIds": "usw1-az2,usw1-az1"}, "nor usw1-az2"),
            ({"ProxyZoneIds": "use1-az1,use1-az1"}, "two different zones"),
            ({"ProxyZoneIds": "us-east-1a,us-east-1b"}, "the ids"),
            (NETWORK | {"ProxyZoneIds": "use1-az1,use1-az2"}, "Leave ProxyZoneIds empty"),
            # Three subnets of 128 addresses.
            ({"VpcCidr": "10.0.0.0/24"}, "from /16 to /23"),
            (NETWORK | {"SqsEndpoint": "true"}, "does not add endpoints or gateways"),
            (NETWORK | {"InternetAccess": "true"}, "does not add endpoints or gateways"),
        ]
        self.assert_refused(cases, DATABASE)

    def test_a_region_whose_certificates_the_functions_lack_is_refused_first(self):
        bundle = ROOT / "crates/lambda-inbox-connect/certs/rds-ca-bundle.pem"
        known = set(re.findall(r"^# Amazon RDS (\S+) Root CA", bundle.read_text(), re.MULTILINE))
        (rule,) = source(DATABASE)["Rules"]["KnownRegion"]["Assertions"]
        self.assertEqual(set(rule["Assert"]["Fn::Contains"][0]), known)
        for region in ("eu-central-1", "ca-west-1", "sa-west-1"):
            with self.subTest(region), unittest.mock.patch.dict(PSEUDO, {"AWS::Region": region}):
                self.assertEqual(refusals({}, DATABASE) == [], region in known)
                self.assertEqual(refusals(DATABASE_OUTPUTS) == [], region in known)

    def test_every_parameter_is_explained(self):
        self.assert_described(source(DATABASE))

    def test_any_tool_can_deploy_it(self):
        """CloudFormation itself takes no aliases and no transform of SAM's."""
        text = (pathlib.Path(__file__).parents[2] / DATABASE).read_text()
        self.assertNotRegex(text, r"(?m)(: |- |\[)[*&][A-Z]")
        self.assertNotIn("Transform", source(DATABASE))

    def test_logical_ids_are_the_ones_that_were_deployed_before(self):
        self.assertEqual(*logical_ids(DATABASES, DATABASE))
        # Each resource is in one of the combinations at least.
        self.assertEqual(logical_ids(DATABASES, DATABASE)[0], sorted(source(DATABASE)["Resources"]))


if __name__ == "__main__":
    unittest.main()
