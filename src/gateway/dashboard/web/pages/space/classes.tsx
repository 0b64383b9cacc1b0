/** The storage classes, with their pools and space. */
import type { ClassView } from '../../../../../api/classes.ts';
import { formatBytes, formatCount } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { ClassMeter } from '../../components/class-space.tsx';
import { useResource } from '../../resource.ts';
import { cluster } from '../../stream.ts';
import { Badge, Card, type Column, Loaded, Name, Table } from '../../ui.ts';

const EVERY_MS = 15_000;

const COLUMNS: Column<ClassView>[] = [
  { header: 'Name', kind: 'main', cell: nameCell },
  { header: 'Pool', hide: 'narrow', cell: ({ pool }) => <Name text={pool ?? ''} /> },
  { header: 'S3 name', hide: 'medium', cell: ({ s3Name }) => s3Name ?? '–' },
  { header: 'Volumes', kind: 'number', hide: 'narrow', cell: ({ volumes }) => formatCount(volumes) },
  { header: 'Used', kind: 'number', cell: ({ usedBytes }) => formatBytes(usedBytes) },
  { header: 'Available', kind: 'number', cell: ({ availableBytes }) => formatBytes(availableBytes) },
  { header: 'Usage', hide: 'medium', cell: (space) => <ClassMeter space={space} /> },
];

export function ClassesCard() {
  const classes = useResource((signal) => api('listClasses', {}, signal), [], {
    everyMs: EVERY_MS,
    refreshOn: ({ type }) => type.startsWith('class.') || type.startsWith('volume.move'),
  });
  return (
    <Card flush title="Storage classes" description="Classes whose pools share OSDs also share their available space.">
      <Loaded resource={classes}>
        {(rows) => <Table label="Storage classes" columns={COLUMNS} rows={rows} rowKey={({ name }) => name} />}
      </Loaded>
    </Card>
  );
}

function nameCell({ name, state }: ClassView) {
  const isLost = cluster.value?.store.classes?.some((each) => each.name === name && each.lost);
  return (
    <>
      {name} {isLost && <Badge tone="danger">Pool lost</Badge>}
      {state !== 'ready' && <Badge tone="warning">{state === 'removing' ? 'Removing' : 'Incomplete'}</Badge>}
    </>
  );
}
