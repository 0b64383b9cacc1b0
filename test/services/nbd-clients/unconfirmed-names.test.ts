/** Clients that attach by name at a node that cannot reach the majority. */
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import type { AttachedClient } from '../../../src/gateway/nbd/connection.ts';
import { CurrentNames } from '../../../src/services/nbd-clients/current-names.ts';
import { Disconnects } from '../../../src/services/nbd-clients/disconnects.ts';
import { UnconfirmedNames } from '../../../src/services/nbd-clients/unconfirmed-names.ts';
import type { DeviceDirectory } from '../../../src/volume/index.ts';
import { id, ownedDisk } from '../../registry/harness.ts';

test.each([false, true])(
  'a rename disconnects a client unless a barrier has confirmed its name (%s)',
  async (confirms) => {
    const clock = new ManualClock();
    let isIsolated = false;
    const barrier = async () => {
      if (isIsolated) throw new ArchipelagoError('unavailable', 'no leader');
    };
    const unconfirmed = new UnconfirmedNames({ idOf: () => id(1), barrier, clock });
    const names = new CurrentNames({ attach: async () => ({}) } as unknown as DeviceDirectory, barrier, unconfirmed);
    const attach = async (name: string) => ({ device: await names.attach(name), disconnect: vi.fn() });
    const clients = [await attach('disk')];
    isIsolated = true;
    clients.push(await attach('id:1'), await attach('disk'));
    await nextTurn();
    isIsolated = !confirms;
    clock.advance(1000);
    await nextTurn();

    const disconnects = new Disconnects('a', () => clients as unknown as AttachedClient[], unconfirmed);
    const counts = () => clients.map(({ disconnect }) => disconnect.mock.calls.length);
    const record = ownedDisk().volume(id(1));
    disconnects.update(record);
    expect(counts()).toEqual([0, 0, 0]);
    disconnects.update({ ...record, name: 'old' });
    expect(counts()).toEqual([0, 0, confirms ? 0 : 1]);
  },
);
