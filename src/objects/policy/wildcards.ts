/** Patterns in which `*` matches any text and `?` one character. */

export type Matcher = (text: string) => boolean;

/** Returns the end of the first match at or after `from`, or -1. */
type Search = (text: string, from: number) => number;

/**
 * The runs between the stars are found once each, from left to right, without backtracking. The time is linear in the
 * text, times the length of a run that has a `?`. The caller must limit that length.
 */
export function compileWildcards(pattern: string): Matcher {
  const runs = pattern.split('*');
  const searches = runs.flatMap((run, place) =>
    run === '' && runs.length > 1 ? [] : searchFor(run, place === 0, place === runs.length - 1),
  );
  return (text) => {
    let position = 0;
    for (const search of searches) {
      position = search(text, position);
      if (position === -1) return false;
    }
    return true;
  };
}

function searchFor(run: string, isFirst: boolean, isLast: boolean): Search {
  if (run.includes('?')) return searchWithGaps(run, isFirst, isLast);
  if (isFirst) return (text) => ((isLast ? text === run : text.startsWith(run)) ? run.length : -1);
  if (isLast) return (text, from) => (text.length - run.length >= from && text.endsWith(run) ? text.length : -1);
  return (text, from) => {
    const start = text.indexOf(run, from);
    return start === -1 ? -1 : start + run.length;
  };
}

/** The expression has no quantifier. */
function searchWithGaps(run: string, isFirst: boolean, isLast: boolean): Search {
  const source = [...run].map((each) => (each === '?' ? '.' : `\\u{${each.codePointAt(0)!.toString(16)}}`)).join('');
  const expression = new RegExp(isLast ? `${source}$` : source, isFirst ? 'suy' : 'sug');
  return (text, from) => {
    expression.lastIndex = from;
    return expression.test(text) ? expression.lastIndex : -1;
  };
}
