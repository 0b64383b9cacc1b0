/** Where the requests of an S3 target go. A mistake could select AWS, so each case has a network with only loopback. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import { createCertificate } from '../sockets/certificate.ts';
import { requireTools } from '../support/tools.ts';
import { temporaryDirectory } from './support.ts';

const PROBE = join(import.meta.dirname, 'fake-network.ts');
const KEYS = 'aws_access_key_id = a\naws_secret_access_key = hush';
const PLAIN = `${KEYS}\nendpoint_url = http://127.0.0.1:9000`;
const TLS = `${KEYS}\nendpoint_url = https://127.0.0.1:9443`;
const NAMED = `${KEYS}\nendpoint_url = http://s3.test`;
const PROXY = 'http://user:hush@127.0.0.1:3128';
const TUNNEL = 'CONNECT 127.0.0.1:9443';
const METADATA = 'AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:9000';

/** The title, the file, the environment, a part of the outcome, and the requests. */
const CASES: [string, string, string[], string, string[]][] = [
  ['a mistyped key', `${KEYS}\nendpoint = s3.test`, [`https_proxy=${PROXY}`], 'invalid-argument: line 4', []],
  ['AWS', KEYS, [`https_proxy=${PROXY}`], 'to AWS', ['CONNECT bucket.s3.us-east-1.amazonaws.com:443']],
  ['an unknown host', NAMED, [], 'unavailable: reading', []],
  ['a closed port', PLAIN.replace('9000', '9001'), [], 'ECONNREFUSED', []],
  ['a proxy', NAMED, [`HTTP_PROXY=${PROXY}`], 'data', ['3128 http://s3.test/bucket/key']],
  ['no_proxy', PLAIN, [`http_proxy=${PROXY}`, 'no_proxy=127.0.0.0/8'], 'data', ['9000 /bucket/key']],
  [
    'virtual hosts',
    `${NAMED}\naddressing_style = virtual`,
    [`http_proxy=${PROXY}`],
    'data',
    ['3128 http://bucket.s3.test/key'],
  ],
  ['an unknown CA', TLS, [], 'UNABLE_TO_VERIFY', []],
  ['AWS_CA_BUNDLE', TLS, ['AWS_CA_BUNDLE=ca.pem'], 'data', ['9443 /bucket/key']],
  ['a tunnel', `${TLS}\nca_bundle = ca.pem`, [`https_proxy=${PROXY}`], 'data', [TUNNEL, '9443 /bucket/key']],
  ['a tunnel to an unknown CA', TLS, [`https_proxy=${PROXY}`], 'UNABLE_TO_VERIFY', [TUNNEL]],
  [
    'a tunnel to another name',
    `${TLS.replace('.0.1', '.0.2')}\nca_bundle = ca.pem`,
    [`https_proxy=${PROXY}`],
    'ALTNAME',
    ['CONNECT 127.0.0.2:9443'],
  ],
  ['a refused tunnel', TLS, [`https_proxy=${PROXY.replace('user', 'other')}`], 'HTTP 407', [TUNNEL]],
  ['no credentials', '', [METADATA], 'no S3 credentials', []],
  [
    'a profile with instance metadata',
    'role_arn = role\ncredential_source = Ec2InstanceMetadata',
    [METADATA],
    'forbidden',
    expect.arrayContaining(['9000 /latest/api/token']),
  ],
];

requireTools(['unshare', 'ip'])('an S3 target', () => {
  const issuer = createCertificate(['authority'], { isAuthority: true });
  const { key, cert } = createCertificate(['s3'], { issuer });

  it.each(CASES)('with %s', async (_, file, variables, outcome, requests) => {
    const home = temporaryDirectory();
    writeFileSync(join(home, 'ca.pem'), issuer.cert);
    writeFileSync(join(home, 'file'), `[default]\n${file}\n`);
    const output = await run('unshare', [
      ...['--net', '--map-root-user', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'],
      ...['env', '-i', '-C', home, `HOME=${home}`, `AWS_SHARED_CREDENTIALS_FILE=${home}/file`, ...variables],
      ...[process.execPath, PROBE, JSON.stringify({ key, cert })],
    ]);
    expect(JSON.parse(output)).toEqual({ outcome: expect.stringContaining(outcome), requests });
    expect(output).not.toContain('hush');
  });
});
