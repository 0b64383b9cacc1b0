/** The commands of `archipelago`, in this process and without a terminal. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { mock } from 'node:test';
import type { CliHandlers } from '../../../../src/api/host/commands.ts';
import type { Clock } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import { runCli } from '../../../../src/gateway/cli/run.ts';
import { contains, isFolder, targetOf } from '../paths.ts';
import type { Site } from '../site.ts';
import { ADMIN, Refusal, Violation } from '../steps.ts';
import type { Client } from './client.ts';

/** Returns the command's JSON result. Calls must not overlap. */
async function runCommand<Result>(site: Site, user: string, ...args: string[]): Promise<Result> {
  const environment = await site.environmentOf(user);
  const clock: Clock = {
    nowMs: () => systemClock.nowMs(),
    wallMs: () => site.cluster.clock.wallMs(),
    setTimer: (delayMs, callback) => systemClock.setTimer(delayMs, callback),
  };
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    mock.method(process[name], 'on', () => process[name]);
    mock.method(process[name], 'write', (text: unknown, done?: unknown) => {
      output[name] += String(text);
      if (typeof done === 'function') done();
      return true;
    });
  }
  Object.assign(process.env, environment);
  const status = await runCli([...args, '--json'], { handlers: {} as CliHandlers, clock, version: '1.2.3' }).finally(
    () => {
      mock.reset();
      for (const name of Object.keys(environment)) delete process.env[name];
    },
  );
  if (status === 0) return JSON.parse(output.stdout);
  if (/"code": ?"(internal|unavailable)"|unknown (option|command)/.test(output.stderr))
    throw new Violation('crash', output.stderr);
  throw new Refusal(/"message": ?"(.*?)",/.exec(output.stderr)?.[1] ?? output.stderr + output.stdout);
}

const remote = (path: string) => `object:/${path}`;
const selected = (path: string) => [remote(path), ...(isFolder(path) ? ['--recursive'] : [])];
/** People seldom type the slash. */
const shared = (path: string) => ['share', remote(path.replace(/\/$/, ''))];

async function inFolder(files: Iterable<readonly [string, string]>, work: (folder: string) => Promise<unknown>) {
  const folder = mkdtempSync(join(tmpdir(), 'arch-sequence-'));
  for (const [name, content] of files) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  await work(folder).finally(() => rmSync(folder, { recursive: true }));
}

const REVOKED: Record<string, string[]> = { all: [], link: ['--public'] };

export const cli: Client = {
  upload: ({ by, path, content }, site) =>
    inFolder([['file', content]], (folder) => runCommand(site, by, 'sync', join(folder, 'file'), remote(path))),
  copy: ({ by, from, to }, site) => runCommand(site, by, 'objects', 'cp', ...selected(from), remote(to)),
  move: ({ by, from, to }, site) => runCommand(site, by, 'objects', 'mv', remote(from), remote(to)),
  delete: ({ by, path }, site) => runCommand(site, by, 'objects', 'rm', ...selected(path)),
  sync({ by, path, from, to }, site, view) {
    const local = new Map<string, string>();
    const files = [...view.files].filter(([name]) => contains(path, name));
    for (const [name, { content }] of files) if (!contains(from, name)) local.set(name.slice(path.length), content);
    for (const [name, { content }] of files)
      if (contains(from, name) && to) local.set(targetOf({ from, to }, name).slice(path.length), content);
    return inFolder(local, (folder) => runCommand(site, by, 'sync', folder, remote(path), '--delete'));
  },
  share: ({ by, path, who, right }, site) => runCommand(site, by, ...shared(path), `--${right}`, who),
  link: ({ by, path }, site) => runCommand(site, by, ...shared(path), '--public'),
  revoke: ({ by, path, who }, site, view) => {
    const right = view.shares.get(path)?.write.includes(who) ? ['--write', who] : [];
    return runCommand(site, by, ...shared(path), '--revoke', ...(REVOKED[who] ?? ['--read', who, ...right]));
  },
  hide: ({ by, path }, site) => runCommand(site, by, ...shared(path), '--read', '.none'),
  unhide: ({ by, path }, site) => runCommand(site, by, ...shared(path), '--revoke', '--read', '.none'),
  'join-group': ({ by, who }, site) => runCommand(site, by, 'share', 'group', 'team', who),
  'leave-group': ({ by, who }, site) => runCommand(site, by, 'share', 'group', 'team', who, '--revoke'),
  'remove-group': ({ by }, site) => runCommand(site, by, 'share', 'group', 'team', '--revoke'),
  restore: ({ by, path }, site) => runCommand(site, by, 'objects', 'restore', ...selected(path)),
  async 'restore-version'({ by, path, age }, site) {
    type Row = { path: string; kind: string; latest: boolean; versionId: string };
    const rows = await runCommand<Row[]>(site, by, 'objects', 'ls', remote(path), '--versions');
    const version = rows.filter((row) => row.path === remote(path) && row.kind === 'object' && !row.latest)[age];
    if (version === undefined) throw new Refusal('no such version');
    await runCommand(site, by, 'objects', 'cp', remote(path), remote(path), '--version-id', version.versionId);
  },
  'restore-time': ({ by, path, before }, site) =>
    runCommand(site, by, 'objects', 'restore', ...selected(path), '--at', site.timeBefore(before)),
  'empty-trash': ({ by, path }, site) => runCommand(site, by, 'objects', 'empty-trash', remote(path), '--yes'),
  reset: async ({ by }, site) => site.logInAfterReset(await runCommand(site, by, 'account', 'reset', '--yes')),
  async 'remove-user'({ who }, site) {
    await runCommand(site, adminOf(who), 'member', 'rm', who.split(':')[1]!);
    site.logins.delete(who);
  },
  'create-user': async ({ who }, site) =>
    site.logIn(who, await runCommand(site, adminOf(who), 'member', 'add', who.split(':')[1]!)),
};

const adminOf = (member: string) => (member.startsWith('lab:') ? ADMIN : member.replace(/:.*/, ':admin'));
