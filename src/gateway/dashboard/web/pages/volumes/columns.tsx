/** The columns of the volume list. They depend on the kind of its rows. */
import type { VolumeOrder } from '../../../../../api/admin.ts';
import { CLAIM_LABEL } from '../../../../../base/labels.ts';
import { formatBytes, formatCount, plainText, plural } from '../../../../web/format.ts';
import { labelLines } from '../../../../web/texts.ts';
import { type Column, Icon, Name, Status, Time } from '../../ui.ts';
import { stateBadges } from './badges.tsx';
import { describeClass, hasClasses } from './classes.tsx';
import { schedulesSummary } from './coverage.tsx';
import type { Listing, Row, Statistics } from './listing.ts';
import { ClientsCell, IopsCell, LatencyCell } from './live-cells.tsx';
import { childrenLink, volumeLink } from './target.ts';

type ListColumn = Column<Row> & { sortKey?: VolumeOrder };

const muted = (text: string) => <span class="muted">{text}</span>;

export function columnsOf({ filters }: Listing, statistics: Statistics | undefined): (ListColumn | false)[] {
  const { kind } = filters;
  const hasCoverage = kind === 'volume';
  const children = kind === 'volume' ? 'Snapshots' : kind === 'snapshot' ? 'Clones' : 'Snapshots or clones';
  const allocated = ({ id, size }: Row) => {
    const bytes = statistics?.get(id)?.allocatedBytes ?? null;
    // The last block may extend beyond the end of the volume.
    return formatBytes(bytes === null ? null : Math.min(bytes, size));
  };
  const clients = ({ id }: Row) => <ClientsCell id={id} counted={statistics?.get(id)} />;
  const created = ({ createdAt }: Row) => <Time value={createdAt} />;
  const owner = ({ owner }: Row) => owner?.node ?? muted('–');
  const schedules = ({ coverage }: Row) => coverage && schedulesSummary(coverage);
  return [
    { header: 'Name', kind: 'main', sortKey: 'name', cell: nameCell },
    { header: 'Size', kind: 'number', sortKey: 'size', cell: ({ size }) => formatBytes(size) },
    { header: 'Allocated', kind: 'number', hide: 'medium', sortKey: 'allocated', cell: allocated },
    hasClasses() && { header: 'Class', hide: 'medium', cell: describeClass },
    { header: children, kind: 'number', hide: 'narrow', sortKey: 'children', cell: childrenCell },
    hasCoverage && { header: 'Schedules', hide: 'narrow', sortKey: 'schedules', cell: schedules },
    hasCoverage && { header: 'Last backup', hide: 'medium', sortKey: 'last-backup', cell: backupCell },
    !hasCoverage && { header: 'Created', hide: 'narrow', sortKey: 'created', cell: created },
    kind !== 'snapshot' && { header: 'Owner', hide: 'narrow', sortKey: 'owner', cell: owner },
    { header: 'Clients', kind: 'number', hide: 'medium', sortKey: 'clients', cell: clients },
    { header: 'IOPS', kind: 'number', sortKey: 'iops', cell: ({ id }) => <IopsCell id={id} /> },
    { header: 'Latency', kind: 'number', hide: 'medium', cell: ({ id }) => <LatencyCell id={id} /> },
  ];
}

/** Names and claims wrap, because they often differ only at their end. */
function nameCell({ id, name, kind, states, labels: { [CLAIM_LABEL]: claim, ...labels } }: Row) {
  const others = labelLines(labels).join(', ').replaceAll('archipelago/', '');
  return (
    <div class="volume-name">
      <span class="muted" role="img" aria-label={kind} title={kind}>
        <Icon name={kind} />
      </span>
      <div>
        <Name wrap text={name} href={volumeLink(id)} />
        {stateBadges(states)}
        {claim && (
          <div class="small">
            {muted('Claim')} <Name wrap text={claim} />
          </div>
        )}
        {others && (
          <div class="muted small">
            <Name text={others} />
          </div>
        )}
      </div>
    </div>
  );
}

function childrenCell(row: Row) {
  const { children, kind, name } = row;
  if (!children) return muted(formatCount(children));
  const label = `${plural(children, kind === 'volume' ? 'snapshot' : 'clone')} of ${plainText(name)}`;
  return (
    <a href={childrenLink(row)} aria-label={label}>
      {formatCount(children)}
    </a>
  );
}

function backupCell({ coverage }: Row) {
  if (coverage?.lastBackup?.damaged) return <Status tone="danger">Damaged</Status>;
  return coverage?.lastBackup ? <Time value={coverage.lastBackup.snapshotAt} /> : muted('No record');
}
