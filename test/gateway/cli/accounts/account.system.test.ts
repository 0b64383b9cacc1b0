/** The output of the account commands, and of a clone's account. */
import { execFileSync } from 'node:child_process';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { serve } from '../../admin/serve.ts';
import { cli } from '../run.ts';

let node: Awaited<ReturnType<typeof serve>>;
const run = (...args: string[]) => cli(args, { socket: node.socketPath });

beforeEach(async () => {
  node = await serve();
});
afterEach(() => node.stop());

it('lists usage, accounts without users, and unknown counts', async () => {
  const [known] = await node.admin.request('listAccounts');
  const closed = {
    account: 'gone',
    users: 0,
    volumes: 2,
    containers: null,
    objects: null,
    bytes: null,
    unpackedBytes: null,
    versions: null,
    versionBytes: null,
    partBytes: null,
    usedBytes: null,
    usedObjects: null,
    quotaBytes: null,
    quotaObjects: null,
  };
  vi.spyOn(node.admin, 'listAccounts').mockResolvedValue([known!, closed]);
  const { stdout } = await run('account', 'ls');
  expect(stdout).toMatch(/ anna +admin .* 2 +3K +0 +0 +1K +25% of 16K\ngone +- +- +- +\? +\? +\? +2 +\? +\?\n/);
  expect((await run('account', 'ls', '--json')).json).toMatchObject([{ user: 'anna', bytes: 3072 }]);
  expect((await run('account', 'ls', '--json', '--all')).json).toMatchObject([
    { user: 'anna' },
    { account: 'gone', user: null },
  ]);
});

it('explains an invalid name without the terms of the API', async () => {
  const { stderr } = await run('account', 'create', 'anna@example.org');
  expect(stderr).toMatch(/^error: invalid 'account': .*\nhint: see `archipelago account create --help`\n$/);
});

it('requires a new account without --user, also with --reuse', async () => {
  const addUser = vi.spyOn(node.admin, 'addUser');
  await run('account', 'create', 'demo', '--reuse');
  expect(addUser.mock.calls[0]![0].body).toMatchObject({ reuse: true, newAccount: true });
});

it('escapes the invisible characters of a subject', async () => {
  const user = await node.admin.request('getUser', { account: 'demo', user: 'anna' });
  const sso = { issuer: 'https://id.example', subject: 'a\u202eb', displayName: null, linkedAt: user.keyChangedAt };
  vi.spyOn(node.admin, 'getUser').mockResolvedValue({ ...user, sso });
  expect((await run('account', 'info', 'demo:anna')).stdout).toContain('subject a\\u{202e}b of');
});

it('shows, sets and removes a quota', async () => {
  const set = vi.spyOn(node.admin, 'setQuota');
  expect((await run('account', 'quota', 'demo')).stdout).toMatch(/bytes +4K +16K +25%\ndemo +objects +3 +none +-\n/);
  for (const option of ['--bytes=-1', '--bytes=9000000P', '--objects=1K'])
    expect((await run('account', 'quota', 'demo', option, '--json')).json).toMatchObject({
      error: { code: 'invalid-argument' },
    });
  expect(set).not.toHaveBeenCalled();
  expect((await run('account', 'quota', 'demo', '100G', '--json')).json).toMatchObject({ quotaBytes: 100 * 2 ** 30 });
  expect((await run('account', 'quota', 'demo', '--bytes', '100', '--objects', 'none', '--json')).json).toMatchObject({
    quotaBytes: 100,
    quotaObjects: null,
  });
});

it('prints the credentials as a shell command, for any key', async () => {
  const key = `it's $HOME "x"`;
  const { stdout } = await cli(['account', 'key', 'demo:anna', '--key-file', '-'], {
    socket: node.socketPath,
    input: key,
  });
  const script = `${/^export .*/m.exec(stdout)?.[0]}; printenv ST_AUTH ST_USER ST_KEY`;
  expect(execFileSync('sh', ['-c', script], { encoding: 'utf8' })).toBe(
    `http://127.0.0.1:8080/auth/v1.0\ndemo:anna\n${key}\n`,
  );
});

it.each(['key', 's3'])('prints the S3 settings as a shell command with `account %s`', async (command) => {
  const { stdout } = await run('account', command, 'demo:anna');
  const names = 'AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_ENDPOINT_URL AWS_REGION AWS_DEFAULT_REGION';
  const script = `${/^export AWS.*/m.exec(stdout)?.[0]}; printenv ${names}`;
  expect(execFileSync('sh', ['-c', script], { encoding: 'utf8' })).toBe(
    'demo~anna\nsecret\nhttp://127.0.0.1:8080\nus-east-1\nus-east-1\n',
  );
});

it('rotates only the S3 secret with --s3', async () => {
  const [tokens, s3] = [vi.spyOn(node.admin, 'rotateSecret'), vi.spyOn(node.admin, 'rotateS3Secret')];
  expect((await run('cluster', 'rotate-secret', '--s3')).stdout).toContain('Replaced the S3 secret');
  expect([tokens.mock.calls.length, s3.mock.calls.length]).toEqual([0, 1]);
});

it('purges in steps, and only by account name', async () => {
  const step = await node.admin.request('purgeAccount', { account: 'demo', body: { resume: false } });
  const purge = vi.spyOn(node.admin, 'purgeAccount').mockResolvedValueOnce({ ...step, done: false });
  expect((await run('account', 'rm', 'demo:anna', '--purge', '--json')).json).toMatchObject({
    error: { code: 'invalid-argument' },
  });
  expect((await run('account', 'rm', 'demo', '--user', 'anna', '--purge')).status).toBe(2);
  expect((await run('account', 'rm', 'demo', '--purge', '--json')).json).toMatchObject({
    account: 'demo',
    objects: 4,
    bytes: 6144,
  });
  expect(purge.mock.calls.map(([{ body }]) => body.resume)).toEqual([false, true]);
});

it('reports the account that a clone inherited', async () => {
  await node.admin.request('createVolume', {
    body: { name: 'base', size: 512, labels: { 'archipelago/account': 'demo' } },
  });
  expect((await run('volume', 'clone', 'base', 'first')).stdout).toContain("belongs to account 'demo' (inherited");
  expect((await run('volume', 'clone', 'base', 'second', '--account', 'other')).stdout).toContain(
    "belongs to account 'other'.",
  );
});
