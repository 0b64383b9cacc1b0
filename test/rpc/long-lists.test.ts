/** A channel sends a long list in parts, and no later message overtakes it. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { Channel, type Handlers, memoryPorts, method, type None } from '../../src/rpc/index.ts';

type Table = { name: string; rows: number[] };
const UNLIMITED = { timeoutMs: Number.POSITIVE_INFINITY };
const PEER = {
  name: 'the peer',
  methods: {
    table: method<Table>({ ...UNLIMITED, longList: 'rows' }),
    change: method<string>(UNLIMITED),
    barrier: method<None>(UNLIMITED),
  },
};
type Methods = typeof PEER.methods;

const tableOf = (name: string, length: number) => ({ name, rows: Array.from({ length }, (_, place) => place) });

function connect() {
  return memoryPorts().map((port) => {
    const received: unknown[] = [];
    const sizes: number[] = [];
    const note = (value: unknown) => void received.push(value);
    const handlers: Handlers<Methods> = { table: note, change: note, barrier: () => undefined };
    port.on('message', (message) => sizes.push(JSON.stringify(message).length));
    return { port, received, sizes, channel: new Channel<Methods, Methods>(port, handlers, PEER, new ManualClock()) };
  });
}

it.each([0, 500, 501, 1000, 9000])('delivers %i items whole, before later notices and responses', async (length) => {
  const [control, data] = connect();
  const sent = ['before', tableOf('first', length), 'between', tableOf('second', length), 'after'];
  for (const each of sent)
    if (typeof each === 'string') control!.channel.notify('change', each);
    else control!.channel.notify('table', each);
  await data!.channel.request('barrier', {});
  expect(data!.received).toEqual(sent);
  expect(Math.max(...data!.sizes)).toBeLessThan(3000);
});

it('carries long lists in both directions at once', async () => {
  const ends = connect();
  await Promise.all(ends.map(({ channel }) => channel.request('table', tableOf('all', 2000))));
  for (const { received } of ends) expect(received).toEqual([tableOf('all', 2000)]);
});

it('delivers nothing of a list whose sender exits halfway, and fails the calls behind it', async () => {
  const [control, data] = connect();
  data!.port.on('message', () => data!.sizes.length === 2 && control!.port.close());
  const calls = [control!.channel.request('table', tableOf('all', 9000)), control!.channel.request('barrier', {})];
  expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: { code: 'timeout' } })));
  expect(data!.received).toEqual([]);
});
