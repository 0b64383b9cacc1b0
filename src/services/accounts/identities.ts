/** Gives accounts the ids that backups record. `registry/accounts/accounts.ts` explains them. */

import { randomBytes } from 'node:crypto';
import { z } from 'zod';
import { accountName } from '../../api/fields.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { commandBatches } from '../../registry/index.ts';

const validName = accountName(z);

/** Ignores invalid names, because a label can have a value that no account can have. */
export async function identifyAccounts(cluster: ClusterAccess, names: readonly string[]): Promise<void> {
  const lacking = names.filter((name) => cluster.registry.account(name) === null && validName.safeParse(name).success);
  const identities = lacking.map((name) => ({ name, accountId: randomBytes(8).toString('hex') }));
  for (const accounts of commandBatches(identities)) await cluster.propose({ type: 'identifyAccounts', accounts });
  await cluster.barrier();
}
