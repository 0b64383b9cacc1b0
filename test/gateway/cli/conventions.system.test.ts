/** What commands have in common: repeated options, several names, labels and aliases. The CLI runs in this process. */
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { startJob } from '../../../src/api/jobs/job.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { makeProgram, runCli } from '../../../src/gateway/cli/program.ts';
import { memoryAdmin } from '../admin/memory-admin.ts';
import { type Served, serve } from '../admin/serve.ts';

const admin = memoryAdmin();
/** Replaces handlers for one test. */
let overrides: Record<string | symbol, (input: never) => unknown> = {};
let node: Served;

beforeAll(async () => {
  node = await serve({
    handlers: new Proxy(admin.handlers, { get: (all, id) => overrides[id] ?? Reflect.get(all, id) }),
  });
});
afterAll(() => node.stop());
beforeEach(async () => {
  overrides = {};
  admin.volumes.clear();
  const volumes = { a: { env: 'prod', team: 'web' }, b: { env: 'test', team: 'db' }, c: { env: 'test', team: 'web' } };
  for (const [name, labels] of Object.entries(volumes))
    await admin.request('createVolume', { body: { name, size: 2 ** 30 + 512, labels } });
});

async function run(line: string) {
  const output = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).flatMap((stream) => [
    vi.spyOn(process[stream], 'on').mockReturnThis(),
    vi.spyOn(process[stream], 'write').mockImplementation((text, done: unknown) => {
      output[stream] += text;
      if (typeof done === 'function') done();
      return true;
    }),
  ]);
  const args = ['--socket', node.socketPath, ...line.split(' ')];
  const status = await runCli(args, { handlers: {} as never, clock: systemClock, version: '' });
  for (const spy of spies) spy.mockRestore();
  return { status, ...output };
}

const json = async (line: string) => JSON.parse((await run(`${line} --json`)).stdout);
const remaining = () => [...admin.volumes.keys()];
const outage = () => Promise.reject(new ArchipelagoError('unavailable', 'no quorum'));
const usersOfDemo = (...names: string[]) => names.map((user) => ({ account: 'demo', user }));

describe('a repeated option', () => {
  it('combines labels, also before a limit and if the node refuses that many values', async () => {
    expect(await json('volume list --label env=test --label team=web')).toMatchObject([{ name: 'c' }]);
    const refusing = async ({ query }: { query: { label?: string; limit?: number } }) => {
      if (Array.isArray(query.label)) throw new ArchipelagoError('invalid-argument', 'expected string');
      const views = await admin.request('listVolumes', { query: { label: query.label, limit: query.limit } });
      return views.map((view) => ({ ...view, exclusiveBytes: null }));
    };
    overrides = { listVolumes: refusing, volumeUsage: (input) => startJob('usage', null, () => refusing(input)) };
    for (const command of ['ls', 'du'])
      expect(await json(`volume ${command} --label env=test --label team=web --limit 1`)).toMatchObject([
        { name: 'c' },
      ]);
  });

  it('disconnects each client', async () => {
    const view = await json('volume disconnect a --client n1/1 --client n1/2');
    expect(view).toMatchObject({ disconnected: 2, clients: [{ address: 'n1/1' }, { address: 'n1/2' }] });
  });

  it('otherwise has its last value, with a warning that leaves a JSON error intact', async () => {
    const line = 'volume create d --size 1G --size 2G';
    expect(await run(line)).toEqual({
      status: 0,
      stdout: "Created volume 'd', 2G.\n",
      stderr: 'warning: --size takes one value; only the last one applies\n',
    });
    expect(JSON.parse((await run(`${line} --json`)).stderr).error.code).toBe('exists');
  });
});

describe('rm', () => {
  it('prints an object for one name, and a list for several', async () => {
    expect(await json('volume rm a')).toMatchObject({ name: 'a' });
    expect(await json('volume remove b c b')).toMatchObject([{ name: 'b' }, { name: 'c' }]);
  });

  it('continues after a refusal, and reports both outcomes', async () => {
    const { status, stdout, stderr } = await run('volume rm a x c --json');
    expect([status, JSON.parse(stdout).length, remaining()]).toEqual([3, 2, ['b']]);
    expect(JSON.parse(stderr).error.message).toContain("1 of 3 names:\n'x': ");
  });

  it('does not start with a malformed name, and stops in an outage', async () => {
    expect([(await run('volume rm a x/y')).status, remaining().length]).toEqual([2, 3]);
    overrides = { removeVolume: outage };
    expect(await run('volume rm a b')).toMatchObject({
      status: 5,
      stderr: expect.stringContaining("'b': not attempted"),
    });
  });

  it('removes users in parallel, so that their waits for the gateways overlap', async () => {
    const lastStarted = Promise.withResolvers<void>();
    overrides = {
      listUsers: async () => usersOfDemo('a', 'b', 'c'),
      async removeUser({ user }: { user: string }) {
        if (user === 'c') lastStarted.resolve();
        await lastStarted.promise;
        return user === 'b' ? outage() : { account: 'demo', user };
      },
    };
    const { status, stdout } = await run('account rm a b c x --json');
    expect([status, JSON.parse(stdout)]).toEqual([5, usersOfDemo('a', 'c')]);
  });

  it.each(['demo x', 'demo x --purge'])('a warning leaves the JSON error of `account rm %s` intact', async (names) => {
    const removed = { done: true, warnings: ['not backed up'] };
    overrides = {
      listUsers: () => usersOfDemo('anna'),
      removeUser: () => removed,
      purgeAccount: ({ account }) => (account === 'demo' ? removed : outage()),
    };
    const { stdout, stderr } = await run(`account rm ${names} --json`);
    expect(JSON.parse(stdout)).toMatchObject([{ warnings: removed.warnings }]);
    expect(JSON.parse(stderr).error.message).toContain('1 of 2 names');
  });

  it('removes no account or user that the names do not clearly select', async () => {
    const users = usersOfDemo('admin', 'anna');
    overrides = { listUsers: () => users, removeUser: () => users.pop(), purgeAccount: outage };
    expect((await run('account rm demo anna --purge')).stderr).toContain("'anna' names a user");
    expect([(await run('account rm anna demo')).status, users]).toEqual([4, usersOfDemo('admin')]);
  });
});

describe('--label', () => {
  it('labels a snapshot and a clone', async () => {
    for (const command of ['snapshot a s', 'clone s d'])
      expect((await json(`volume ${command} --label x=1 --label y=a=b`)).labels).toEqual({ x: '1', y: 'a=b' });
  });

  it('is part of a creation, and reports a snapshot that is left without it', async () => {
    overrides = { labelVolume: outage };
    expect((await json('volume create d --size 1G --label x=1')).labels).toEqual({ x: '1' });
    expect((await run('volume snapshot a s --label x=1')).stderr).toMatch(/'s' exists.*\nhint: .*label id:\d+ x=1/);
  });

  it('passes on the warning about a change of the account', async () => {
    overrides = { labelVolume: () => ({ labels: {}, warnings: ['not backed up'] }) };
    const { stdout, stderr } = await run('volume snapshot a s --label archipelago/account=demo --json');
    expect([JSON.parse(stdout).warnings, stderr]).toEqual([['not backed up'], 'warning: not backed up\n']);
  });

  it.each([
    [[], undefined],
    [['damaged'], undefined],
    [['damaged'], ['not backed up']],
  ])('keeps the warnings %j of a clone, and adds %j', async (own, added) => {
    overrides = {
      cloneSnapshot: () => ({ ...admin.volumes.get('a'), account: null, warnings: own }),
      labelVolume: () => ({ labels: {}, warnings: added }),
    };
    expect((await json('volume clone s d --label x=1')).warnings).toEqual([...own, ...(added ?? [])]);
  });

  it.each([
    ['archipelago/account=other', 'other', false],
    ['archipelago/account=', null, false],
    ['x=1', 'demo', true],
  ])('%s on a clone reports the resulting account', async (label, account, accountInherited) => {
    overrides = {
      cloneSnapshot: () => ({ ...admin.volumes.get('a'), account: 'demo', accountInherited: true }),
      labelVolume: () => ({ labels: {} }),
    };
    const command = `volume clone s d --label ${label}`;
    expect(await json(command)).toMatchObject({ account, accountInherited });
    expect(/account '(\w+)'/.exec((await run(command)).stdout)?.[1] ?? null).toBe(account);
  });

  it.each(['x', 'a:b=1', 'x=1 --label x=2'])('%s creates nothing', async (label) => {
    expect([(await run(`volume snapshot a s --label ${label}`)).status, remaining().length]).toEqual([2, 3]);
  });
});

it('a resize refuses the rounded current size', async () => {
  expect((await run('volume resize a --size 1.0G --shrink')).stderr).toContain('to cut off the last 512 bytes');
  expect((await json('volume resize a --size 1.5GiB')).size).toBe(1.5 * 2 ** 30);
});

it('an unknown account gets a warning', async () => {
  overrides = { listUsers: () => usersOfDemo('admin') };
  expect((await run('volume create d --size 1G --account demo')).stderr).toBe('');
  expect((await run('volume create e --size 1G --account demoo')).stderr).toContain("account 'demoo' does not exist");
});

it.each(['create d --size 1G --label', 'clone s d --label', 'snapshot a d --label', 'label a'])(
  'an unknown account in the label of `volume %s` does too',
  async (words) => {
    overrides = {
      listUsers: () => usersOfDemo('admin'),
      cloneSnapshot: () => ({ ...admin.volumes.get('a'), account: null, accountInherited: false }),
      snapshotVolume: () => admin.volumes.get('a'),
      labelVolume: () => admin.volumes.get('a'),
    };
    const stderrFor = async (account: string) => {
      admin.volumes.delete('d');
      return (await run(`volume ${words} archipelago/account=${account}`)).stderr;
    };
    expect([await stderrFor('demo'), await stderrFor('')]).toEqual(['', '']);
    expect(await stderrFor('demoo')).toContain("account 'demoo' does not exist");
  },
);

it('schedule info names the volumes that have all labels', async () => {
  const forecast = { nextRuns: [], minIntervalMs: 3_600_000, maxIntervalMs: 3_600_000, keptSpanMs: 3_600_000 };
  const times = { createdAt: '', nextRunAt: '', runningSince: null, lastRun: null, forecast };
  overrides = { scheduleInfo: () => ({ name: 'hourly', labels: { env: 'test', team: 'web' }, ...times }) };
  expect((await run('schedule info hourly')).stdout).toMatch(/^volumes: +c$/m);
});

it('gc adopt names the schedules that prune nothing', async () => {
  const view = await json('gc adopt');
  expect((await run('gc adopt')).stdout).not.toContain('schedule');
  overrides = { adopt: () => ({ ...view, unprunedSchedules: ['daily', 'hourly'] }) };
  expect((await run('gc adopt')).stdout).toMatch(/`archipelago backup confirm`.*:\n {2}daily\n {2}hourly\n$/);
});

it('every command of a long list has a group in the help', async () => {
  const program = await makeProgram({} as never, {} as never, '');
  const commands = [...program.commands, ...program.commands.find((each) => each.name() === 'volume')!.commands];
  expect(commands.filter((each) => !each.helpGroup()).map((each) => each.name())).toEqual(['_complete']);
});
