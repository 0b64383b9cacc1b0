/** A process that runs light members. It responds to each order of its parent with the number of lapsed leases. */
import { RawAdminClient } from '../../chaos/process/raw-admin.ts';
import { systemClock } from '../../src/node/clock.ts';
import { loadConfig } from '../../src/node/config.ts';
import { decodeToken } from '../../src/node/joining.ts';
import { LightMember } from './light-member.ts';

export type Order =
  | { readonly type: 'join'; readonly configFile: string; readonly names: readonly string[] }
  | { readonly type: 'start' }
  | { readonly type: 'lapses' };

const members: LightMember[] = [];

async function joinAll(configFile: string, names: readonly string[]): Promise<void> {
  const config = loadConfig(configFile);
  const admin = new RawAdminClient(config.http.socket, systemClock);
  for (const name of names) {
    const { token } = (await admin.call('POST', '/v1/invitations', {})) as { token: string };
    members.push(await LightMember.join({ ...config, name, listen: '/ip4/127.0.0.1/tcp/0' }, decodeToken(token)));
  }
}

process.on('disconnect', () => process.exit());
process.on('message', async (order: Order) => {
  if (order.type === 'join') await joinAll(order.configFile, order.names);
  if (order.type === 'start') await Promise.all(members.map((member) => member.start()));
  process.send!(members.reduce((sum, { lapses }) => sum + lapses, 0));
});
