/** Texts that operators write. */
import assert from 'node:assert/strict';
import { ProfileFile } from '../../../src/backup/target/s3/profiles.ts';
import { parseConfig } from '../../../src/daemon/config.ts';
import { checkCron, matcherOf } from '../../../src/services/schedules/cron.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

/** The night in which the clocks of Athens advance. */
const NOW_MS = Date.UTC(2026, 2, 29);

export function fuzzCron(mutator: Mutator): void {
  const samples = ['30 3 * * *', '*/15 0-5,22 1 JAN-JUN ?', '0 0 3 L * *', '0 4 * * 5#2', '0 0 29 2 *', '@daily'];
  // The API refuses a longer expression.
  const cron = mutator.text(mutator.pick(samples)).slice(0, 255);
  checkCron(cron, NOW_MS);
  mustSucceed(() => {
    const next = matcherOf({ cron, ...(mutator.chance(0.3) && { timeZone: 'Europe/Athens' }) });
    const firstMs = next(NOW_MS);
    assert(firstMs > NOW_MS && next(firstMs) > firstMs, 'the matches of a schedule advance');
  });
}

const PROFILES = `[default]
aws_access_key_id = key # comment
export AWS_SECRET_ACCESS_KEY="secret"
[ profile other ]
s3 =
  endpoint_url: https://s3.example
`;

export function fuzzCredentials(mutator: Mutator): void {
  const content = Buffer.from(`\ufeff${mutator.text(PROFILES)}`, mutator.pick(['utf8', 'utf16le']));
  const file = new ProfileFile('credentials', mutator.bytes(content, 0.1));
  for (const profile of file.sectionNames)
    if (file.get(profile, 'endpoint_url') === undefined) file.refuseMistypedEndpoint(profile, true);
}

const NODE_FILE = `name = "a"
clusterId = "${'c'.repeat(32)}"
listen = "/ip4/127.0.0.1/tcp/7001"
dataListen = "/ip4/127.0.0.1/tcp/7002"
gc = { memoryBytes = "1.5G" }
volume.mergeBytesPerSecond = "16 MiB/s"
[store]
kind = "rados"
keyFile = "store.key" # comment
diskCache = "/var/cache/archipelago"
diskCacheBytes = 1073741824
[objects]
listen = "127.0.0.1:8080"
trustedProxies = ["10.0.0.0/24"]
[objects.keystone]
url = "https://keystone.example:5000/v3"
adminRoles = ["Member"]
quotaBytes = "10G"
[files]
listen = "[::1]:8081"
[files.oidc]
issuer = "https://id.example"
clientId = "files"
clientAuthentication = "auto"
shareByAddress = true
newAccounts = { claim = "groups", value = ["staff", 1] }
[[bootstrap.members]]
name = "a"
peerId = "p"
control = "/dns4/a/tcp/7001"
data = "/dns4/a/tcp/7002"
`;

export function fuzzNodeFile(mutator: Mutator): void {
  const values = NODE_FILE.replace(/(?<== ")[^"]+/g, (value) => mutator.text(value, 0.03));
  const { objects, files } = parseConfig(mutator.text(values, 0.6), '/node.toml');
  for (const url of [objects?.keystone?.url, files?.oidc?.issuer]) assert(url === undefined || URL.canParse(url));
  for (const port of [objects?.port ?? 0, files?.port ?? 0]) assert(port >= 0 && port <= 65_535);
}
