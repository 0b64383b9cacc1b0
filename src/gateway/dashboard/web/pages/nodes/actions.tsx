/** The dialogs that change the membership or move work between nodes. */
import type { NodeView } from '../../../../../api/admin.ts';
import { describeExempted } from '../../../../../api/text/many-writers.ts';
import { detailsOf, OTHER_CHANGES } from '../../../../../api/text/upgrade-changes.ts';
import { removalWarning } from '../../../../../api/voters.ts';
import { plainText, plural, sentence } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { cluster } from '../../stream.ts';
import {
  Checkbox,
  confirmAction,
  FormDialog,
  type FormValues,
  Notice,
  showDialog,
  toast,
  toastResult,
} from '../../ui.ts';

/** A node that is down can only enter maintenance. */
export function confirmDrain({ name, up, volumes, drained }: NodeView): void {
  const mustLast = !up || drained === 'maintenance';
  const submit = async (values: FormValues) => {
    const maintenance = mustLast || 'maintenance' in values;
    await api('drainNode', { body: { node: name, maintenance } });
    toast(maintenance ? `${name} is in maintenance.` : `Drained ${name}.`);
  };
  const title = up ? `Drain ${name}?` : `Start the maintenance of ${name}?`;
  showDialog(
    <FormDialog title={title} action={up ? 'Drain' : 'Start maintenance'} onSubmit={submit}>
      {up && (
        <p>
          {name} owns {plural(volumes, 'volume')}. It hands those with clients over to other nodes, and releases the
          rest. Its clients stay attached.
        </p>
      )}
      <p>
        It avoids the leadership, and is the last choice for volumes, until {mustLast ? '' : 'it restarts or '}you
        resume it.
      </p>
      {!mustLast && <Checkbox name="maintenance" label="Maintenance" hint="The node stays drained through restarts." />}
    </FormDialog>,
  );
}

export async function resume({ name }: NodeView): Promise<void> {
  await api('resumeNode', { body: { node: name } });
  toast(`Resumed ${name}.`);
}

export function confirmTransfer({ name }: NodeView): void {
  confirmAction({
    title: `Make ${name} the leader?`,
    body: <p>The Raft leadership moves to {name}. The owners of volumes do not change.</p>,
    action: 'Make leader',
    async run() {
      const { to, term } = await api('transferLeader', { body: { to: name } });
      toast(`${to} is the leader, in term ${term}.`);
    },
  });
}

export function confirmRemove({ name, up, volumes }: NodeView): void {
  const force = !up && volumes > 0;
  const effect = up ? (
    <p>It must have no clients. It is drained first, and its daemon then stops.</p>
  ) : (
    force && (
      <Notice tone="warning">
        It is down, and owns {plural(volumes, 'volume')}. Other nodes will recover its volumes as after a crash.
      </Notice>
    )
  );
  const warning = removalWarning(cluster.peek()?.nodes ?? [], name);
  confirmAction({
    title: `Remove ${name}?`,
    body: (
      <>
        <p>{name} leaves the cluster permanently, and its name cannot be used again.</p>
        {effect}
        {warning !== null && <Notice tone="warning">{sentence(warning)}</Notice>}
      </>
    ),
    action: 'Remove',
    danger: true,
    typed: name,
    async run() {
      const { voters, learners } = await api('removeNode', { node: name, query: { force } });
      const isPending = [...voters, ...learners].includes(name);
      toast(`Removed ${name}.${isPending ? ' The change completes when enough of the other nodes are up.' : ''}`);
    },
  });
}

export async function confirmFinishUpgrade(): Promise<void> {
  const { changes } = await api('upgradePlan');
  confirmAction({
    title: 'Finish the upgrade?',
    body: (
      <>
        <p>This enables the features of the new version. The nodes can then no longer be downgraded.</p>
        {changes.map((each) => (
          <div key={each.code}>
            <p>{plainText(each.change)}</p>
            <ul>
              {detailsOf(each).map(([label, text]) => (
                <li key={text}>
                  {label}: {plainText(text)}
                </li>
              ))}
            </ul>
          </div>
        ))}
        <p>
          {OTHER_CHANGES} Options need the command <code>archipelago cluster upgrade --finish</code>.
        </p>
      </>
    ),
    action: 'Finish the upgrade',
    danger: true,
    async run() {
      const { level, manyWriters, warnings } = await api('finishUpgrade');
      toastResult([`The cluster is at feature level ${level}.`, ...describeExempted(manyWriters)].join(' '), warnings);
    },
  });
}
