/**
 * An account with real S3 clients in their default settings. Each gets only the gateway's endpoint and the account's
 * keys, and inherits no configuration from the user who runs the tests.
 *
 *     const anna = await s3Account(cluster, 'anna');
 *     await anna.run('aws', 's3', 'mb', 's3://photos');
 *     await anna.run('rclone', 'check', 'photos', 's3:photos');
 */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';
import { isGatewayUp } from './object-clients.ts';
import { type Ended, run, runToEnd } from './processes.ts';
import { eventually } from './wait.ts';

const REGION = 'us-east-1';

/** The output of `account create`. */
export interface CreatedUser {
  readonly account: string;
  readonly user: string;
  readonly key: string;
  readonly authUrl: string;
  readonly s3: { readonly accessKey: string; readonly secretKey: string };
}

export interface S3Clients {
  readonly user: CreatedUser;
  readonly endpoint: string;
  readonly sdk: S3;
  /**
   * Runs `aws`, `s3cmd`, `swift`, `restic`, `rclone` with the remotes `s3:` and `swift:`, or a script that reads
   * `AWS_ENDPOINT_URL`. It must succeed. Returns its output.
   */
  run(program: string, ...args: string[]): Promise<string>;
  runToEnd(program: string, ...args: string[]): Promise<Ended>;
  /** Returns the same user's clients for the gateway of another node. */
  at(node: string): Promise<S3Clients>;
}

/** Creates the account, and returns clients for the gateway of `node`. */
export async function s3Account(cluster: Cluster, account: string, node = 'n1') {
  return s3Clients(cluster, await cluster.jsonVia<CreatedUser>(node, 'account', 'create', account));
}

/** Returns clients for the gateway at `user.authUrl`. They run in the cluster's directory. */
export async function s3Clients(cluster: Cluster, user: CreatedUser): Promise<S3Clients> {
  const { directory } = cluster;
  await eventually('the object gateway is up', () => isGatewayUp(user.authUrl));
  const { origin: endpoint, host } = new URL(user.authUrl);
  const { accessKey, secretKey } = user.s3;
  const home = mkdtempSync(join(directory, 'home-'));
  const s3cmd = { access_key: accessKey, secret_key: secretKey, host_base: host, host_bucket: host, use_https: 'no' };
  writeFileSync(join(home, '.s3cfg'), ['[default]', ...assignments(s3cmd), ''].join('\n'));
  const environment = assignments({ PATH: process.env['PATH'] ?? '', HOME: home, ...settingsOf(user, endpoint) });
  const commandLine = (program: string, args: readonly string[]) => [
    ...['-i', ...environment, program],
    // Debian's awscli does not read the endpoint from the environment.
    ...(/(^|\/)aws$/.test(program) ? ['--endpoint-url', endpoint] : []),
    ...args,
  ];
  return {
    user,
    endpoint,
    sdk: new S3({
      endpoint,
      region: REGION,
      credentials: { accessKeyId: accessKey, secretAccessKey: secretKey },
    }),
    run: (program, ...args) => run('env', commandLine(program, args), { directory }),
    runToEnd: (program, ...args) => runToEnd('env', commandLine(program, args), { directory }),
    at(node) {
      const other = loadConfig(nodePaths(directory, node).config).objects!;
      return s3Clients(cluster, { ...user, authUrl: `http://${other.host}:${other.port}/auth/v1.0` });
    },
  };
}

function settingsOf({ account, user, key, authUrl, s3 }: CreatedUser, endpoint: string) {
  return {
    LC_ALL: 'C.UTF-8',
    AWS_ACCESS_KEY_ID: s3.accessKey,
    AWS_SECRET_ACCESS_KEY: s3.secretKey,
    AWS_DEFAULT_REGION: REGION,
    AWS_ENDPOINT_URL: endpoint,
    AWS_EC2_METADATA_DISABLED: 'true',
    ST_AUTH: authUrl,
    ST_USER: `${account}:${user}`,
    ST_KEY: key,
    RCLONE_CONFIG_S3_TYPE: 's3',
    RCLONE_CONFIG_S3_PROVIDER: 'Other',
    RCLONE_CONFIG_S3_ENDPOINT: endpoint,
    RCLONE_CONFIG_S3_ACCESS_KEY_ID: s3.accessKey,
    RCLONE_CONFIG_S3_SECRET_ACCESS_KEY: s3.secretKey,
    RCLONE_CONFIG_SWIFT_TYPE: 'swift',
    RCLONE_CONFIG_SWIFT_ENV_AUTH: 'true',
    RESTIC_PASSWORD: 'test',
  };
}

const assignments = (values: Record<string, string>) => Object.entries(values).map((pair) => pair.join('='));
