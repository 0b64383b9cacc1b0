/** The provider after an interrupted migration, with Ganeti's own code for `gnt-instance migrate --cleanup`. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Input } from '../../../src/api/handlers.ts';
import { installProvider } from '../../../src/integrations/ganeti/install.ts';
import { run, runToEnd } from '../../e2e/support/processes.ts';
import { serve } from '../../gateway/admin/serve.ts';
import { requireTools } from '../../support/tools.ts';

/** Prints the requests that clean up a migration from n1 to n2. Importing the module would need Ganeti's daemons. */
const CLEANUP = `
import ast, sys
from unittest.mock import Mock
_, source, location = sys.argv
with open(source) as file:
    [method] = [each for each in ast.walk(ast.parse(file.read())) if getattr(each, "name", "") == "_ExecCleanup"]
constants = Mock()
utils = Mock(AnyDiskOfType=lambda _, kind: kind is constants.DTS_EXT_MIRROR)
exec(ast.unparse(method))
job = Mock(source_node_uuid="n1", target_node_uuid="n2", instance=Mock(primary_node="n1"))
job._FindInstanceLocations = lambda _: [location]
job._CloseInstanceDisks = lambda node: print("close", node)
job._OpenInstanceDisks = lambda node, _: print("open", node)
_ExecCleanup(job)
`;

/** Runs requests for a disk that n1 and n2 share, and returns the node that then has it exclusively. */
async function holderAfter(requests: readonly string[], clientNodes: readonly string[]): Promise<string | null> {
  const { admin, directory, socketPath, stop } = await serve();
  onTestFinished(stop);
  await admin.request('createVolume', { body: { name: 'd', size: 2 ** 20 } });
  const info = await admin.request('volumeInfo', { name: 'd' });
  const hold = { ...info.hold, name: 'd', mode: 'shared', nodes: ['n1', 'n2'], openings: { n1: 1, n2: 2 } };
  let host = '';
  Object.assign(admin.handlers, {
    volumeInfo: async () => ({ ...info, hold, attached: clientNodes.map((node) => ({ node })) }),
    closeVolume: async () => Object.assign(hold, { nodes: hold.nodes.filter((node) => node !== host) }),
    openVolume: async ({ body: { node = host } }: Input<'openVolume'>) =>
      Object.assign(hold, { mode: 'exclusive', holder: node, nodes: [node] }),
  });
  const provider = installProvider(directory, socketPath);
  for (const request of requests) {
    const [action = '', node = ''] = request.split(' ');
    host = node;
    const environment = { VOL_NAME: 'd', ARCHIPELAGO_MAPPED: join(directory, host) };
    expect(await runToEnd(join(provider, action), [], { environment })).toMatchObject({ status: 0 });
  }
  return hold.holder;
}

requireTools(['ganeti'])('an interrupted migration', () => {
  it.each(['n1', 'n2'])('is cleaned up without fencing the guest on %s', async (node) => {
    const source = globSync('/usr/{local/,}share/ganeti/3.*/ganeti/cmdlib/instance_migration.py').sort().at(-1)!;
    const requests = (await run('python3', ['-c', CLEANUP, source, node])).trim().split('\n');
    expect(requests, 'Ganeti opens the source wherever the guest runs').toContain('open n1');
    expect(await holderAfter(requests, ['n1', 'n2'])).toBe(node);
  });

  it.each([
    ['a stop and start', ['close n1', 'detach n1', 'open n1'], ['n2'], 'n1'],
    ['the loss of that host', ['close n1', 'open n1'], ['n1'], 'n1'],
    ['a failover to a third host', ['close n1', 'open n3'], ['n2'], 'n3'],
    ['a failover to the source, which opens the disk twice', ['close n1', 'open n1', 'open n1'], ['n2'], 'n1'],
  ])('does not leave the disk with its target after %s', async (_, requests, clientNodes, holder) => {
    expect(await holderAfter(requests, clientNodes)).toBe(holder);
  });
});
