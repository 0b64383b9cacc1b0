/** The guide for a cluster that is not in use yet. */
import { can } from '../../session.ts';
import { Button, Card, Snippet } from '../../ui.ts';

export function FirstSteps() {
  const create = (
    <Button kind="primary" icon="plus" href="#/volumes?create=1">
      Create a volume
    </Button>
  );
  const description = can('createVolume')
    ? 'The cluster is not in use yet. Work with volumes on these pages, or with these commands.'
    : 'The cluster is not in use yet. An operator or an admin can take these steps.';
  return (
    <Card title="Get started" description={description} actions={can('createVolume') && create}>
      <ol class="first-steps">
        <li>
          <h3>Create or import a volume</h3>
          <p class="muted">Volumes are thin-provisioned: only written data takes space.</p>
          <Snippet label="create command" text="archipelago volume create vm1 --size 10G" />
        </li>
        <li>
          <h3>Attach a client</h3>
          <p class="muted">QEMU, libvirt and Linux hosts connect over NBD, through any node.</p>
          <Snippet label="URI command" text="archipelago volume uri vm1" />
        </li>
        <li>
          <h3>Snapshot and clone it</h3>
          <p class="muted">Snapshots and their clones are copy-on-write, and copy no data.</p>
          <Snippet label="snapshot command" text="archipelago volume snapshot vm1 vm1@base" />
        </li>
      </ol>
    </Card>
  );
}
