import type { Area } from "./selection.ts";

/** `page.css` has this many colours for terms, which are used in turn. */
export const TERM_COLOURS = 6;

/** Colours of the page's theme; `page.css` defines them. */
export interface Theme {
  readonly ground: string;
  readonly panel: string;
  readonly line: string;
  readonly soft: string;
  readonly ink: string;
  readonly quiet: string;
  readonly bad: string;
  readonly warning: string;
  readonly good: string;
  /** The colour of text on a filled shape. */
  readonly on: string;
  readonly terms: readonly string[];
  /** The colour for a term that is not known. */
  readonly noTerm: string;
}

export function readTheme(): Theme {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string) => style.getPropertyValue(`--${name}`).trim();
  return {
    ground: colour("ground"),
    panel: colour("panel"),
    line: colour("line"),
    soft: colour("soft"),
    ink: colour("ink"),
    quiet: colour("quiet"),
    bad: colour("bad"),
    warning: colour("warning"),
    good: colour("good"),
    on: colour("on"),
    terms: Array.from({ length: TERM_COLOURS }, (_, at) => colour(`term-${at + 1}`)),
    noTerm: colour("neutral"),
  };
}

/** Returns the colour of a term. It is the same everywhere, and differs from the next term's. */
export function termColour(theme: Theme, term: number | undefined): string {
  if (term === undefined || term < 1) return theme.noTerm;
  return theme.terms[(term - 1) % theme.terms.length] ?? theme.noTerm;
}

/** Returns the colour of a term as a CSS value, which follows the theme. */
export function termCssColour(term: number): string {
  return `var(--term-${((term - 1) % TERM_COLOURS) + 1})`;
}

interface TextStyle {
  readonly size?: number;
  readonly weight?: number;
  readonly fill?: string;
  readonly align?: CanvasTextAlign;
  /** A wider text loses its beginning, because the names of nodes usually differ at the end. */
  readonly maxWidth?: number;
}

interface Stroke {
  readonly width?: number;
  readonly dash?: readonly number[];
}

const FONT = 'system-ui, "Noto Sans", sans-serif';
const TEXT_PX = 13;

/** The page is laid out for a window of this size. */
const [USUAL_WIDTH, USUAL_HEIGHT] = [1280, 680];

/**
 * Returns the factor by which the page is enlarged in a large window, so that a projector shows
 * large text and not empty space. It is a multiple of 1/8, and `page.css` gets it as `--zoom`.
 */
export function zoomOfPage(): number {
  const fitting = Math.min(innerWidth / USUAL_WIDTH, innerHeight / USUAL_HEIGHT);
  return Math.max(1, Math.floor(fitting * 8) / 8);
}

/** Draws on one canvas, in CSS pixels before {@link zoomOfPage}. */
export class Pen {
  readonly context: CanvasRenderingContext2D;
  readonly theme: Theme;
  readonly width: number;
  readonly height: number;
  /** The areas of the words and crosses that are drawn so far. */
  readonly signs: Area[] = [];

  /** Clears the canvas, and fits it to its place in the page. */
  constructor(canvas: HTMLCanvasElement, theme: Theme) {
    const { width, height } = canvas.getBoundingClientRect();
    const [pixelWidth, pixelHeight] = [width, height].map((length) =>
      Math.round(length * devicePixelRatio),
    ) as [number, number];
    if (canvas.width !== pixelWidth || canvas.height !== pixelHeight) {
      canvas.width = pixelWidth;
      canvas.height = pixelHeight;
    }

    const context = canvas.getContext("2d");
    if (context === null) throw new Error("this browser has no 2D canvas");

    const zoom = zoomOfPage();
    const scale = devicePixelRatio * zoom;
    context.setTransform(scale, 0, 0, scale, 0, 0);
    context.clearRect(0, 0, width, height);

    this.context = context;
    this.theme = theme;
    this.width = width / zoom;
    this.height = height / zoom;
  }

  /** Centres the text on `y`; returns its width. */
  text(text: string, x: number, y: number, style: TextStyle = {}): number {
    const { size = TEXT_PX, fill = this.theme.ink, align = "left", maxWidth = Infinity } = style;
    const { context } = this;
    let shown = text;
    for (let cut = 1; this.widthOf(shown, style) > maxWidth && cut < text.length; cut++) {
      shown = `…${text.slice(cut)}`;
    }

    context.fillStyle = fill;
    context.textAlign = align;
    context.textBaseline = "middle";
    context.fillText(shown, x, y);

    const { width } = context.measureText(shown);
    const left = align === "left" ? x : x - (align === "center" ? width / 2 : width);
    this.signs.push({ x: left, y: y - size / 2, width, height: size });
    return width;
  }

  /** Chooses the font of `style`, and returns the width of the text in it. */
  widthOf(text: string, { size = TEXT_PX, weight = 400 }: TextStyle): number {
    this.context.font = `${weight} ${size}px ${FONT}`;
    return this.context.measureText(text).width;
  }

  /** Begins a path round a rectangle, for `fill` and `stroke`. */
  box(x: number, y: number, width: number, height: number, radius: number): this {
    const wide = Math.max(0, width);
    this.context.beginPath();
    this.context.roundRect(x, y, wide, height, Math.min(radius, wide / 2));
    return this;
  }

  circle(x: number, y: number, radius: number, share = 1): this {
    this.context.beginPath();
    this.context.arc(x, y, radius, -Math.PI / 2, -Math.PI / 2 + 2 * Math.PI * share);
    return this;
  }

  line(...points: readonly (readonly [x: number, y: number])[]): this {
    this.context.beginPath();
    for (const [x, y] of points) this.context.lineTo(x, y);
    return this;
  }

  fill(colour: string, opacity = 1): this {
    this.faded(opacity, () => {
      this.context.fillStyle = colour;
      this.context.fill();
    });
    return this;
  }

  stroke(colour: string, { width = 1, dash = [] }: Stroke = {}): this {
    this.context.strokeStyle = colour;
    this.context.lineWidth = width;
    this.context.setLineDash([...dash]);
    this.context.stroke();
    this.context.setLineDash([]);
    return this;
  }

  cross(x: number, y: number, radius: number, colour: string): this {
    const stroke = { width: 2 };
    this.signs.push({ x: x - radius, y: y - radius, width: 2 * radius, height: 2 * radius });
    this.line([x - radius, y - radius], [x + radius, y + radius]).stroke(colour, stroke);
    return this.line([x + radius, y - radius], [x - radius, y + radius]).stroke(colour, stroke);
  }

  /** Runs `draw` with a drop shadow, so that what it draws seems to float above the logs. */
  lifted(draw: () => void): void {
    const { context } = this;
    context.save();
    context.shadowColor = "rgb(0 0 0 / 35%)";
    context.shadowBlur = 9;
    context.shadowOffsetY = 3;
    draw();
    context.restore();
  }

  /** Runs `draw` with a lower opacity. */
  faded(opacity: number, draw: () => void): void {
    const { globalAlpha } = this.context;
    this.context.globalAlpha = globalAlpha * opacity;
    draw();
    this.context.globalAlpha = globalAlpha;
  }
}
