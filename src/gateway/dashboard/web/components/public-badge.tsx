/** Marks a bucket or an object that is public, or may be. */
import { Badge } from '../../../web/components/text.tsx';

export function PublicBadge({ flag }: { flag: boolean | null | undefined }) {
  if (flag === null) return <Badge>Access unknown</Badge>;
  return flag ? <Badge tone="warning">Public</Badge> : null;
}
