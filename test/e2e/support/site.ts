/** A cluster of one node with the commands for site backups. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SiteBackup, SiteRestore } from '../../../src/api/backups/site.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { backupsAt } from './backups.ts';
import { type StartOptions, startCluster } from './cluster.ts';
import { type CreatedUser, s3Clients } from './s3.ts';

interface SiteTarget {
  readonly target: string;
  readonly keyFile?: string;
}

export function newTarget(kind: 'plain' | 'encrypted'): SiteTarget {
  const target = temporaryDirectory();
  if (kind === 'plain') return { target };
  const keyFile = join(temporaryDirectory(), 'backup.key');
  writeFileSync(keyFile, 'a passphrase that is long enough for a test', { mode: 0o600 });
  return { target, keyFile };
}

export async function startSite({ target, keyFile }: SiteTarget, options: StartOptions = {}) {
  const cluster = await startCluster({ nodes: 1, ...options });
  const volumes = backupsAt(cluster.admin('n1'), target);
  const { api } = volumes;
  const key = keyFile === undefined ? [] : ['--key-file', keyFile];
  const from = ['--from', target, ...key];
  const connect = async (user: CreatedUser) => {
    // The user may come from another site.
    const { host, port } = loadConfig(nodePaths(cluster.directory, 'n1').config).objects!;
    const { sdk } = await s3Clients(cluster, { ...user, authUrl: `http://${host}:${port}/auth/v1.0` });
    const read = async (Bucket: string, Key: string) =>
      (await sdk.getObject({ Bucket, Key })).Body!.transformToString();
    return { user, sdk, read };
  };
  const addUser = async (account: string, reuse = false) =>
    connect((await api('addUser', { body: { account, user: 'admin', reuse } })) as CreatedUser);
  /** Also returns the result of a command that has partly failed. */
  const backup = async <Result>(...args: string[]) => {
    const { stdout, status, error } = await cluster.cli(['backup', ...args]);
    if (stdout === '') throw Object.assign(new Error(), error);
    return { ...(JSON.parse(stdout) as Result), status };
  };
  return {
    ...volumes,
    cluster,
    from,
    connect,
    addUser,
    /** Creates an account with the bucket `ACCOUNT-files`, and in it the object `note`. */
    async addTenant(account: string) {
      const tenant = await addUser(account);
      await tenant.sdk.createBucket({ Bucket: `${account}-files` });
      await tenant.sdk.putObject({ Bucket: `${account}-files`, Key: 'note', Body: `of ${account}` });
      return tenant;
    },
    backUp: () => backup<SiteBackup>('create', '--all', '--to', target, ...key),
    restore: (...args: string[]) => backup<SiteRestore>('restore', ...args, ...from),
    findings: async () => (await api('health')).findings.map(({ code }) => code),
  };
}

/** Returns the state of each entry of a restore by its name. */
export const statesOf = ({ volumes, settings }: SiteRestore) =>
  Object.fromEntries([...settings, ...volumes].map(({ name, state }) => [name, state]));
