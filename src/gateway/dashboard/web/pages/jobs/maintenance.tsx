/** The state of garbage collection and of the scrub, with the buttons that start them. */
import type { GcView, ScrubView } from '../../../../../api/admin.ts';
import { formatBytes, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { can } from '../../session.ts';
import { Button, Card, describeError, Facts, Loaded, Status, Time, toast } from '../../ui.ts';

export function GarbageCollection() {
  const status = useResource((signal) => api('collectionStatus', {}, signal), [], { refreshOn: 'gc.' });
  const start = async () => {
    await api('collect');
    toast('Garbage collection has started.');
    await status.reload();
  };
  const action = can('collect') && (
    <Button small onClick={start}>
      Start garbage collection
    </Button>
  );
  const facts = ({ last, scopedFailure, skipped, freedBytes, cycles }: GcView) => (
    <Facts
      items={[
        ['Last cycle', last === null ? 'None yet' : <Time value={last.finishedAt} />],
        last !== null && ['Result', last.error ? describeError(last.error) : `Freed ${formatBytes(last.freedBytes)}`],
        scopedFailure !== undefined && ['Failed after a removal', describeError(scopedFailure.error)],
        skipped !== undefined && ['Skipped', `${plural(skipped.scans, 'periodic scan')}, because nothing had changed`],
        cycles > 0 && ['In total', `Freed ${formatBytes(freedBytes)} in ${plural(cycles, 'cycle')}`],
      ]}
    />
  );
  return (
    <Card title="Garbage collection" description="Frees the space of removed data." actions={action}>
      <Loaded resource={status}>{facts}</Loaded>
    </Card>
  );
}

export function Scrub() {
  const status = useResource((signal) => api('scrubStatus', {}, signal), [], { refreshOn: 'scrub.' });
  const start = async () => {
    const { joined } = await api('startScrub');
    toast(joined ? 'A scrub is already running.' : 'The scrub has started.');
    await status.reload();
  };
  const action = can('startScrub') && (
    <Button small onClick={start}>
      Start scrub
    </Button>
  );
  const facts = ({ running, last, nextAt }: ScrubView) => (
    <Facts
      items={[
        ['Last scrub', last === null ? 'None yet' : <Time value={last.finishedAt} />],
        last !== null && ['Result', scrubResult(last)],
        running?.error != null && ['Stalled', describeError(running.error)],
        ['Next scrub', running ? 'Running now' : nextAt ? <Time value={nextAt} /> : 'Not scheduled'],
      ]}
    />
  );
  return (
    <Card title="Scrub" description="Verifies objects and hashed snapshots." actions={action}>
      <Loaded resource={status}>{facts}</Loaded>
    </Card>
  );
}

function scrubResult({ ok, bytes, damagedCount }: NonNullable<ScrubView['last']>) {
  if (ok) return <Status tone="good">No damage in {formatBytes(bytes)}</Status>;
  return (
    <>
      <Status tone="warning">{plural(damagedCount, 'damaged item')}</Status>
      <div class="muted small">
        <code>archipelago scrub status</code> lists them.
      </div>
    </>
  );
}
