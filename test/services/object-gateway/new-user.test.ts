/** The response for a new user has the URLs of the object gateway, which the first user starts. */

import { expect, it } from 'vitest';
import type { GatewayProbe } from '../../../src/api/probes.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { newSlowCluster } from '../slow-cluster.ts';

it.each([
  [{ state: 'serving', servingProcesses: 1 }, undefined],
  [{ state: 'cannot-listen', error: 'port in use' }, [expect.stringContaining('n2 does not respond: port in use')]],
])('has the key, and a warning unless the started gateway serves: %j', async (started, warnings) => {
  const probe = { state: 'starting', servingProcesses: 0 } as GatewayProbe;
  const { api } = await newSlowCluster(LATEST_LEVEL, {
    gatewayStarted: async () => void Object.assign(probe, started),
    gatewayProbe: () => probe,
    files: (async () => ({ account: null })) as never,
  });
  const view = await api('addUser', { body: { account: 'anna', user: 'admin' } });
  expect([view.key, view.warnings]).toEqual([expect.any(String), warnings]);
});
