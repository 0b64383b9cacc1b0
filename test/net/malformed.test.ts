/** A malformed message of a peer fails its request or its connection. It never stops the process. */
import { expect, it, vi } from 'vitest';
import { Mutator } from '../../chaos/fuzz/mutator.ts';
import { Effects } from '../../chaos/fuzz/oracle.ts';
import { encodeFrame, encodeStream, handshakeFrames, openLink } from '../../chaos/fuzz/targets/memory-link.ts';
import { EMPTY } from '../../src/base/index.ts';
import { NODE_CODEC } from '../../src/cluster/node-codec.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { KIND_FAILURE, KIND_REQUEST } from '../../src/net/frame.ts';
import type { Handler } from '../../src/net/index.ts';
import { LinkCalls } from '../../src/rpc/index.ts';

/** Delivers a frame to a link with one outstanding request. */
function deliver(frame: Buffer) {
  const [mutator, effects, failed] = [new Mutator(1), new Effects(), vi.fn()];
  const calls = new LinkCalls(NODE_CODEC, {}, {}, systemClock);
  const handler: Handler = { message: vi.fn(), request: (_link, _type, _metadata, ...call) => calls.serve(...call) };
  const end = openLink(handler, effects, (link) => link.request(1, EMPTY, null, { replied: vi.fn(), failed }));
  end.receive(encodeStream(mutator, [...handshakeFrames(mutator, 0), frame], 0));
  end.close();
  return { refusals: effects.events.flat(), failures: failed.mock.calls.map(([{ code }]) => code) };
}

const failure = (json: string) => encodeFrame({ kind: KIND_FAILURE, requestId: 1 }, Buffer.from(json));

it('a request whose failure cannot be read ends with the connection', () => {
  expect(deliver(failure('{'))).toEqual({ refusals: ['invalid-argument'], failures: ['unavailable'] });
});

it('an inherited property is no error code', () => {
  expect(deliver(failure('{"code":"constructor"}')).failures).toEqual(['internal']);
});

it.each([
  ['{"method', 'io-error'],
  ['null', 'invalid-argument'],
  ['{"method":{"toString":0}}', 'invalid-argument'],
])('the call %s is refused', (json, code) => {
  expect(deliver(encodeFrame({ kind: KIND_REQUEST }, EMPTY, Buffer.from(json))).refusals).toEqual([code]);
});
