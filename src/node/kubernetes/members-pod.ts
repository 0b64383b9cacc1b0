/** `archipelago kubernetes members`: invites the hosts that Kubernetes adds, and removes those that it deletes. */
import type { AdminRequest } from '../../api/client/client.ts';
import type { MembersPodOptions } from '../../api/host/kubernetes.ts';
import { pause } from '../../base/index.ts';
import { systemClock } from '../../daemon/clock.ts';
import { openLog } from '../../daemon/log.ts';
import { serveAdmission } from '../../integrations/kubernetes/admission.ts';
import { KubernetesApi } from '../../integrations/kubernetes/api.ts';
import { removeDeparted } from '../../integrations/kubernetes/departures.ts';

const CHECK_INTERVAL_MS = 10_000;

export async function runMembersPod(options: MembersPodOptions, api: AdminRequest): Promise<never> {
  const { address, admissionPort: port, admission: directory, account } = options;
  const log = openLog({ name: address, logLevel: 'info' }, 'members');
  const kubernetes = new KubernetesApi(options.credentials);
  // Process 1 of a container has no default signal handlers. All work can be repeated.
  for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => process.exit(0));
  await serveAdmission({ address, port, directory, account, kubernetes, api, log });
  log.info({ port }, 'ready');
  for (; ; await pause(systemClock, CHECK_INTERVAL_MS))
    await removeDeparted({ api, kubernetes, log }).catch((error: unknown) =>
      log.warn({ error: String(error) }, 'cannot check for departed members'),
    );
}
