/**
 * The files that assemble a process must call the steps that protect data, and wait for them. Each is loaded without
 * its imports. The steps have their own tests, and the system tier runs the real processes.
 */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { nextTurn } from '../../src/base/turns.ts';

const PRIMITIVE = new Map<PropertyKey, unknown>([
  ['then', undefined],
  [Symbol.toPrimitive, () => 1],
  [Symbol.iterator, () => [].values()],
]);
/** Accepts every call, construction and property access. */
const anything: object = new Proxy(class {}, {
  get: (_, name) => (PRIMITIVE.has(name) ? PRIMITIVE.get(name) : anything),
  apply: () => anything,
  construct: () => anything,
});

/** Replaces each import by the entry of `given` with its name, or by `anything`. */
function importAlone(path: string, given: Record<string, unknown>) {
  const file = join(import.meta.dirname, '../../src', path);
  vi.resetModules();
  for (const [, names, from] of readFileSync(file, 'utf8').matchAll(/^import \{([^}]*)\} from '(.*)'/gm)) {
    const source = from!.startsWith('.') ? join(dirname(file), from!) : from!;
    vi.doMock(source, () => Object.fromEntries(names!.match(/\w+/g)!.map((name) => [name, given[name] ?? anything])));
    onTestFinished(() => vi.doUnmock(source));
  }
  return import(file);
}

const withProperties = (given: object) =>
  new Proxy(given, { get: (_, name) => Reflect.get(given, name) ?? Reflect.get(anything, name) });
const classOf = (construct: (...parameters: never[]) => object) =>
  new Proxy(class {}, { construct: (_, parameters) => construct(...(parameters as never[])) });

const FAILURE = new Error('the step has failed');
const fail = () => nextTurn().then(() => Promise.reject(FAILURE));

afterEach(() => void vi.restoreAllMocks());

describe('the data process', () => {
  async function start(steps: object) {
    vi.spyOn(process, 'on').mockReturnValue(process);
    const [control, channel] = [new EventEmitter(), vi.fn().mockReturnValue(anything)];
    await importAlone('node/data/main.ts', {
      LinePort: classOf(() => control),
      Channel: classOf(channel),
      createDataServices: () => ({ volumes: anything, routes: anything, clients: anything, classWatch: anything }),
      ...steps,
    });
    const handlers = channel.mock.calls[0]![1];
    await handlers.start({ config: withProperties({}) });
    return { control, handlers };
  }

  it('opens the store as the successor of the previous one', () =>
    expect(start({ openAsSuccessor: fail })).rejects.toBe(FAILURE));

  it('flushes when the control process asks for it', async () => {
    const { handlers } = await start({ flushToExit: fail });
    await expect(handlers.flushToExit()).rejects.toBe(FAILURE);
  });

  it('flushes a displaced store before it follows the exit of the control process', async () => {
    const trace: string[] = [];
    const pin = { check: () => nextTurn().then(() => Object.assign(pin, { problem: 'unmounted' })) };
    const { control } = await start({
      openAsSuccessor: () => withProperties({ pin }),
      flushToExit: () => nextTurn().then(() => trace.push('flush')),
    });
    await new Promise((resolve) => {
      vi.spyOn(process, 'exit').mockImplementation(() => resolve(trace.push('exit')) as never);
      control.emit('disconnect');
    });
    expect(trace).toEqual(['flush', 'exit']);
  });
});

describe('the control process waits for the read barrier of Raft', () => {
  const raft = { readBarrier: fail };
  const options = (given: object) => withProperties(given);

  it('for its children and its services', async () => {
    const given = { DataChild: classOf(options), ObjectGateway: classOf(options), createServices: options };
    const { Components } = await importAlone('node/control/components.ts', given);
    const node = Object.assign(new Components(anything), { raft });
    for (const { barrier } of [node.child.handlers, node.objectGateway, node.services])
      await expect(barrier()).rejects.toBe(FAILURE);
  });

  it('for the admin API', async () => {
    const { createServices } = await importAlone('node/control/services.ts', { ClusterAccess: classOf(options) });
    const { cluster } = createServices(withProperties({ raft: () => raft }));
    await expect(cluster.raft.readBarrier()).rejects.toBe(FAILURE);
  });

  it('for other nodes', async () => {
    const { nodeMethods } = await importAlone('node/control/methods.ts', { nodeHandlers: options });
    await expect(nodeMethods(withProperties({ raft })).barrier()).rejects.toBe(FAILURE);
  });
});
