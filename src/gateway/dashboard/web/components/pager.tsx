/** The footer of a table with several pages. */
import { formatCount } from '../format.ts';
import { Button } from './button.tsx';

interface PagerProps {
  /** The accessible name of the buttons. */
  label: string;
  /** The first page is 1. */
  page: number;
  pageRows: number;
  total: number;
  onTurn(page: number): void;
}

export const lastPageOf = (total: number, pageRows: number) => Math.max(1, Math.ceil(total / pageRows));

export function Pager({ label, page, pageRows, total, onTurn }: PagerProps) {
  const last = lastPageOf(total, pageRows);
  const button = (text: string, target: number) => (
    <Button small disabled={target === page || target < 1 || target > last} onClick={() => onTurn(target)}>
      {text}
    </Button>
  );
  const [from, to] = [(page - 1) * pageRows + 1, Math.min(total, page * pageRows)];
  return (
    <div class="card-footer">
      <span>
        {formatCount(from)}–{formatCount(to)} of {formatCount(total)}
      </span>
      {last > 1 && (
        <nav class="row" aria-label={label}>
          {button('First', 1)}
          {button('Previous', page - 1)}
          {button('Next', page + 1)}
          {button('Last', last)}
        </nav>
      )}
    </div>
  );
}
