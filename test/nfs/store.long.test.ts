/** Runs the tests of the `file` store in `guest/` on kernel NFS, inside a guest. */
import { it } from 'vitest';
import { bootUml } from '../../chaos/process/uml/guest.ts';
import { addHost, ENVIRONMENT, GUIDE_OPTIONS, NFS_TOOLS, startServer, UID } from '../../chaos/process/uml/nfs.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';

const NFS_3 = GUIDE_OPTIONS.replace('vers=4.2', 'vers=3,nolock');
/** The options of the hosts from 1. */
const HOSTS = [GUIDE_OPTIONS, GUIDE_OPTIONS, NFS_3, NFS_3, 'vers=4.2,actimeo=600', 'vers=4.2,acregmin=0,acregmax=0'];

requireTools(NFS_TOOLS)('NFS', () => {
  it('passes the tests of the store', { timeout: 30 * 60_000 }, async () => {
    const guest = await bootUml(atTestEnd);
    await startServer(guest);
    for (const [index, options] of HOSTS.entries()) await addHost(guest, index + 1, options);
    // These tests use the mounts of all hosts and configure the server, so they run as root.
    await guest.run(`sed -i 's/root_squash/&,anonuid=${UID},anongid=${UID}/' /etc/exports; exportfs -r`);
    console.log(await guest.run(`${ENVIRONMENT}; vitest run --configLoader native -c test/nfs/guest/vitest.config.ts`));
  });
});
