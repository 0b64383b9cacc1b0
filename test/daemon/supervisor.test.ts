/** Restarts of a child process, with `sleep` as the child. */
import { type ChildProcess, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn, silentLog } from '../../src/base/index.ts';
import { Supervisor } from '../../src/daemon/supervisor.ts';
import { type Channel, method, type None } from '../../src/rpc/index.ts';

const METHODS = { ping: method<None>({ timeoutMs: 100 }) };

class Sleeper extends Supervisor<None, typeof METHODS> {
  readonly children: { process: ChildProcess; port: EventEmitter }[] = [];
  readonly spawnedAtMs: number[] = [];
  canSpawn = true;
  protected readonly peer = { name: 'the child', methods: METHODS };
  protected readonly handlers = {};

  protected async spawn() {
    this.spawnedAtMs.push(this.clock.nowMs());
    if (!this.canSpawn) throw new Error('planted');
    const child = { process: spawn('sleep', ['60']), port: Object.assign(new EventEmitter(), { send: () => true }) };
    onTestFinished(() => void child.process.kill());
    this.children.push(child);
    return { pid: child.process.pid!, port: child.port };
  }

  initialize = async (_channel: Channel<None, typeof METHODS>) => {};
}

function setUp() {
  const clock = new ManualClock();
  const advance = async (totalMs: number) => {
    for (let ms = 0; ms < totalMs; ms += 50) {
      clock.advance(50);
      await nextTurn();
    }
  };
  return { supervisor: new Sleeper({ clock, log: silentLog }), advance };
}

it('starts no successor while the previous child is alive, even after it has disconnected', async () => {
  const { supervisor, advance } = setUp();
  await supervisor['launch']();
  const first = supervisor.children[0]!;
  first.port.emit('disconnect');
  await advance(20_000);
  expect(supervisor.children).toHaveLength(1);
  await expect(supervisor.request('ping', {})).rejects.toMatchObject({ code: 'unavailable' });
  first.process.kill();
  await once(first.process, 'exit');
  await advance(100);
  expect(supervisor.pid).toBe(supervisor.children[1]!.process.pid);
  expect(supervisor.channel).not.toBeNull();
});

it('doubles the delay between failed starts up to five seconds', async () => {
  const { supervisor, advance } = setUp();
  supervisor.canSpawn = false;
  await expect(supervisor['launch']()).rejects.toThrow('planted');
  await advance(17_000);
  const { spawnedAtMs } = supervisor;
  const delays = spawnedAtMs.slice(1).map((ms, index) => ms - spawnedAtMs[index]!);
  expect(delays).toEqual([50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
});

it('starts exactly one successor for a child that dies during its initialization', async () => {
  const { supervisor, advance } = setUp();
  supervisor.initialize = async (channel) => {
    supervisor.initialize = async () => {};
    const { process, port } = supervisor.children[0]!;
    process.once('exit', () => port.emit('disconnect')).kill();
    await channel.request('ping', {}, Number.POSITIVE_INFINITY);
  };
  await expect(supervisor['launch']()).rejects.toThrow();
  await advance(1000);
  expect(supervisor.children).toHaveLength(2);
});
