/** Calls and notices between two processes: order, errors, timeouts, cancellation and the limit. */
import { EventEmitter, getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { Channel, type Handlers, type MessagePort, method, type None } from '../../src/rpc/index.ts';
import { MAX_PENDING_CALLS } from '../../src/rpc/pending-calls.ts';

const METHODS = {
  read: method<None, string>({ timeoutMs: 100, idempotent: true }),
  write: method<None, string>({ timeoutMs: 100 }),
  propose: method<None, string>({ timeoutMs: Number.POSITIVE_INFINITY, essential: true }),
};
type Methods = typeof METHODS;

/** Connects a client to handlers. Like Node's IPC, it delivers the messages of one event loop iteration together. */
function connect(handlers: Partial<Handlers<Methods>>) {
  const [near, far] = [new EventEmitter(), new EventEmitter()];
  const queue: { to: EventEmitter; line: string }[] = [];
  const lines: string[] = [];
  const deliver = () => {
    for (const { to, line } of queue.splice(0)) to.emit('message', JSON.parse(line));
  };
  const port = (own: EventEmitter, to: EventEmitter): MessagePort => ({
    on: (event: string, listener: (message: unknown) => void) => own.on(event, listener),
    send(message) {
      const line = JSON.stringify(message);
      lines.push(line);
      if (queue.push({ to, line }) === 1) setImmediate(deliver);
      return true;
    },
  });
  const clock = new ManualClock();
  new Channel(port(far, near), handlers as Handlers<Methods>, { name: 'the client', methods: {} }, clock);
  const channel = new Channel(port(near, far), {}, { name: 'the server', methods: METHODS }, clock);
  return { channel, clock, lines, near, stall: () => far.removeAllListeners() };
}

const never = () => new Promise<never>(() => undefined);

describe('a channel', () => {
  it('starts a request before the notice that follows it, in the envelopes of 0.3.0', async () => {
    const seen: string[] = [];
    const { channel, lines } = connect({
      read: async () => `${seen.push('read')}`,
      write: () => `${seen.push('write')}`,
    });
    const response = channel.request('read', {});
    channel.notify('write', {});
    expect(await response).toBe('1');
    expect(seen).toEqual(['read', 'write']);
    expect(lines).toEqual([
      '{"kind":"request","id":1,"method":"read","parameters":{}}',
      '{"kind":"notice","method":"write","parameters":{}}',
      '{"kind":"answer","id":1,"value":"1"}',
    ]);
  });

  it('returns the error of a handler, thrown at once or later, and refuses an unknown method', async () => {
    const { channel } = connect({
      read: () => {
        throw new Error('at once');
      },
      write: () => Promise.reject(new Error('later')),
    });
    await expect(channel.request('read', {})).rejects.toMatchObject({ code: 'internal', message: 'read: at once' });
    await expect(channel.request('write', {})).rejects.toMatchObject({ code: 'internal', message: 'write: later' });
    await expect(channel.request('propose', {})).rejects.toMatchObject({ code: 'invalid-argument' });
  });

  it("times out after the method's or the caller's timeout, and advises a retry only if idempotent", async () => {
    const done = Promise.withResolvers<string>();
    const { channel, clock } = connect({ read: never, write: () => done.promise, propose: () => done.promise });
    const calls = Promise.allSettled([
      channel.request('read', {}),
      channel.request('write', {}),
      channel.request('write', {}, 2 ** 30),
      channel.request('propose', {}),
    ]);
    clock.advance(2 ** 30 - 1);
    done.resolve('done');
    expect(await calls).toMatchObject([
      {
        reason: { code: 'timeout', message: "no response to 'read' from the server within 100 ms", hint: 'try again' },
      },
      { reason: { code: 'timeout', hint: 'check whether it took effect' } },
      { value: 'done' },
      { value: 'done' },
    ]);
  });

  it('reports an unknown outcome for a call cancelled in flight, and sends none after an abort', async () => {
    const { channel, lines } = connect({ read: () => 'done', write: never });
    const controller = new AbortController();
    await channel.request('read', {}, undefined, controller.signal);
    expect(getEventListeners(controller.signal, 'abort')).toEqual([]);
    const inFlight = channel.request('write', {}, undefined, controller.signal);
    controller.abort('stop');
    await expect(inFlight).rejects.toMatchObject({ code: 'timeout' });
    await expect(channel.request('write', {}, undefined, controller.signal)).rejects.toBe('stop');
    expect(lines).toHaveLength(3);
  });

  it('distinguishes a call that was in flight when the peer exited from one that was never sent', async () => {
    const { channel, near } = connect({ propose: never });
    const inFlight = channel.request('propose', {});
    near.emit('disconnect');
    await expect(inFlight).rejects.toMatchObject({ code: 'timeout' });
    await expect(channel.request('propose', {})).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('refuses calls at the limit, counts those that timed out, and still sends essential ones', async () => {
    const { channel, clock, lines, near, stall } = connect({});
    stall();
    for (let count = 1; count < MAX_PENDING_CALLS; count++) void channel.request('propose', {});
    const last = channel.request('read', {});
    clock.advance(100);
    await expect(last).rejects.toMatchObject({ code: 'timeout' });
    await expect(channel.request('read', {})).rejects.toMatchObject({ code: 'unavailable' });
    expect(lines).toHaveLength(MAX_PENDING_CALLS);
    void channel.request('propose', {});
    for (const id of [1, MAX_PENDING_CALLS]) near.emit('message', { kind: 'answer', id });
    void channel.request('read', {});
    expect(lines).toHaveLength(MAX_PENDING_CALLS + 2);
  });
});
