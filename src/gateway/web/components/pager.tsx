/** The footer of a table with several pages. */
import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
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
  const turn = (target: number) => target !== page && target >= 1 && target <= last && (() => onTurn(target));
  const turns = { First: turn(1), Previous: turn(page - 1), Next: turn(page + 1), Last: turn(last) };
  const [from, to] = [(page - 1) * pageRows + 1, Math.min(total, page * pageRows)];
  return (
    <Footer label={label} turns={last > 1 ? turns : null}>
      {formatCount(from)}–{formatCount(to)} of {formatCount(total)}
    </Footer>
  );
}

interface CursorPagerProps {
  /** The cursor of each page from the second to the current one. */
  markers: string[];
  /** The cursor of the next page; null on the last one. */
  next: string | null;
  isLoading: boolean;
  onTurn(markers: string[]): void;
}

/** For a list whose length is unknown. */
export function CursorPager({ markers, next, isLoading, onTurn }: CursorPagerProps) {
  if (markers.length === 0 && next === null) return null;
  const turn = (target: string[]) => !isLoading && target.length !== markers.length && (() => onTurn(target));
  const turns = { First: turn([]), Previous: turn(markers.slice(0, -1)), Next: turn(markers.concat(next ?? [])) };
  return (
    <Footer label="Pages" turns={turns}>
      Page {formatCount(markers.length + 1)}
    </Footer>
  );
}

interface FooterProps {
  label: string;
  /** The buttons by their text. False disables one. */
  turns: Record<string, (() => void) | false> | null;
  children: ComponentChildren;
}

function Footer({ label, turns, children }: FooterProps) {
  const footer = useRef<HTMLDivElement>(null);
  const button = ([text, turn]: [string, (() => void) | false]) => {
    const click = () => {
      showFirstRow(footer.current!.parentElement!);
      if (turn) turn();
    };
    return (
      <Button small disabled={!turn} onClick={click}>
        {text}
      </Button>
    );
  };
  return (
    <div class="card-footer" ref={footer}>
      <span>{children}</span>
      {turns && (
        <nav class="row" aria-label={label}>
          {Object.entries(turns).map(button)}
        </nav>
      )}
    </div>
  );
}

/** Scrolls back to the top of an element with a table whose rows are about to be replaced. */
export function showFirstRow(container: Element): void {
  container.querySelector('.table')?.scrollTo({ top: 0 });
  if (container.getBoundingClientRect().top < 0) container.scrollIntoView();
}
