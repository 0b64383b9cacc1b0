import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, hasReason } from '../../src/base/index.ts';
import { INDEX_PROCESS } from '../../src/cluster/index-methods.ts';
import { decodeError, encodeError } from '../../src/net/handshake.ts';
import { AccountOverload } from '../../src/objects/index.ts';
import { Channel, memoryPorts } from '../../src/rpc/index.ts';

const error = new AccountOverload('busy '.repeat(100), 'any hint');

it('passes the reason of an error to another process, and from there to another node', async () => {
  const handlers = { ping: () => Promise.reject(error) };
  const [channel] = memoryPorts().map(
    (port) => new Channel<object, typeof INDEX_PROCESS.methods>(port, handlers, INDEX_PROCESS, new ManualClock()),
  );
  const received = (await channel!.request('ping', {}).catch((thrown: unknown) => thrown)) as ArchipelagoError;
  for (const maxBytes of [256, 4096])
    expect(hasReason(decodeError(encodeError(received, maxBytes)), 'account-overload')).toBe(true);
});

it('keeps reasons out of records and of the admin API, and ignores unknown ones', () => {
  expect(Object.keys(error.toBody())).toEqual(['code', 'message', 'hint']);
  expect(ArchipelagoError.fromBody({ ...error.toBody(), reason: 'newer' }).toResponse()).toEqual(error.toBody());
});
