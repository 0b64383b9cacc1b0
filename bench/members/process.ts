/** A process that runs light members. It responds to each order of its parent with the number of lapsed leases. */
import { RawAdminClient } from '../../chaos/process/raw-admin.ts';
import { forEachBounded } from '../../src/base/index.ts';
import { decodeToken } from '../../src/cluster/joining.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { loadConfig } from '../../src/daemon/config.ts';
import { LightMember } from './light-member.ts';

export type Order =
  | { readonly type: 'join'; readonly configFile: string; readonly numbers: readonly number[] }
  | { readonly type: 'start'; readonly parallel: number }
  | { readonly type: 'lapses' };

const members: LightMember[] = [];

async function joinAll(configFile: string, numbers: readonly number[]): Promise<void> {
  const config = loadConfig(configFile);
  const admin = new RawAdminClient(config.http.socket, systemClock);
  // A daemon holds this port on 127.0.0.1, so no other program can take it for all loopback addresses.
  const port = config.bootstrap!.members[0]!.control.split('/').at(-1);
  for (const number of numbers) {
    const listen = `/ip4/127.1.${number >> 8}.${number & 0xff}/tcp/${port}`;
    const { token } = (await admin.call('POST', '/v1/invitations', {})) as { token: string };
    members.push(await LightMember.join({ ...config, name: `light${number}`, listen }, decodeToken(token)));
  }
}

process.on('disconnect', () => process.exit());
process.on('message', async (order: Order) => {
  if (order.type === 'join') await joinAll(order.configFile, order.numbers);
  if (order.type === 'start') await forEachBounded(members, order.parallel, (member) => member.start());
  process.send!(members.reduce((sum, { lapses }) => sum + lapses, 0));
});
