/** The state and the location of a node, as all tables show them. */
import type { NodeView } from '../../../../../api/admin.ts';
import { isStatusCurrent } from '../../live-health.ts';
import { jobs } from '../../stream.ts';
import { Name, Status } from '../../ui.ts';

export function NodeState({ node: { name, up, lease, drained } }: { node: NodeView }) {
  if (!isStatusCurrent.value) return <Status tone="neutral">Unknown</Status>;
  if (!up && drained === 'maintenance') return <Status tone="neutral">Down for maintenance</Status>;
  if (!up) return <Status tone="danger">Down</Status>;
  if (!lease) return <Status tone="warning">No lease</Status>;
  const isDraining = jobs.value?.jobs.some(
    ({ kind, target, state }) => kind === 'drain' && target === name && state === 'running',
  );
  if (isDraining) return <Status tone="info">Draining</Status>;
  if (drained === undefined) return <Status tone="good">Up</Status>;
  return <Status tone="info">{drained === 'maintenance' ? 'In maintenance' : 'Drained'}</Status>;
}

export function NodeHost({ node: { host, address } }: { node: NodeView }) {
  return (
    <div>
      <Name text={host ?? address ?? '–'} />
      {host !== undefined && address !== undefined && <div class="muted small">{address}</div>}
    </div>
  );
}
