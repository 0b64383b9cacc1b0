/** The check before `helm uninstall`. */
import { ArchipelagoError, plural } from '../../base/index.ts';
import type { KubernetesApi } from '../kubernetes/api.ts';
import { DRIVER_NAME } from './identity.ts';

const MAX_LISTED = 10;

/** Counts attachments that are being created or deleted too: both need the driver. */
export async function refuseAttached(kubernetes: KubernetesApi): Promise<void> {
  const attached = (await kubernetes.volumeAttachments())
    .filter(({ attacher }) => attacher === DRIVER_NAME)
    .map(({ source, nodeName }) => `${source.persistentVolumeName} on ${nodeName}`);
  if (attached.length === 0) return;
  const listed = attached.slice(0, MAX_LISTED).join(', ') + (attached.length > MAX_LISTED ? ', …' : '');
  throw new ArchipelagoError('in-use', `Kubernetes has ${plural(attached.length, 'attached volume')}: ${listed}`, {
    hint: 'stop the pods that use them, and wait until `kubectl get volumeattachments` no longer lists them',
  });
}
