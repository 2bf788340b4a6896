// The list of a school of any size, as its office keeps it in a spreadsheet.
const YEARS = [5, 6, 7, 8, 9, 10, 11, 12], CLASS_SIZE = 25;
const FIRST_NAMES = ["Zoë", "Noah", "Mia", "Élias", "Lina", "Jonas", "Sara", "Omar", "Ida", "Luca", "Nele"];
const SYLLABLES = ["ba", "de", "fi", "go", "hu", "ka", "le", "mi", "no", "ru"];

// The people whom the story follows.
export const ANNA = { name: "Anna Müller", groups: "Class 5a; Choir" };
export const BEN = { name: "<b>Ben</b> Lee", groups: "Class 5a" };
export const DORA = { name: "Dora Novak", groups: "Class 5a" };
export const CEM = { name: "Cem Demir", groups: "Class 12a" };
export const EVA = { name: "Eva Rossi", groups: "Class 12a; Choir" };
export const TEACHER = { name: "Grace Okafor", groups: "Teachers; Choir" };
export const TEACHER_OF_OTHERS = { name: "Hugo Brandt", groups: "Teachers" };

// a to z, and then aa, ab and so on.
const letters = (number) => (number < 26 ? "" : letters(Math.floor(number / 26) - 1)) + String.fromCharCode(97 + number % 26);

const surname = (number) => `Mc${[...String(number)].map((digit) => SYLLABLES[digit]).join("")}`;

export function schoolOf(size) {
  const streams = Array.from({ length: Math.ceil(size / YEARS.length / CLASS_SIZE) }, (_, number) => letters(number));
  const classes = streams.flatMap((stream) => YEARS.map((year) => `Class ${year}${stream}`));
  const people = [ANNA, BEN, DORA, CEM, EVA, TEACHER, TEACHER_OF_OTHERS];
  for (let number = 0; people.length < size; number++) {
    people.push({ name: `${FIRST_NAMES[number % FIRST_NAMES.length]} ${surname(number)}`, groups: classes[number % classes.length] });
  }
  const isTop = (text) => text.startsWith(`Class ${YEARS.at(-1)}`);
  return {
    classes,
    topClasses: classes.filter(isTop),
    pupils: size - 2,
    leavers: people.filter(({ groups }) => isTop(groups)).length,
    // As Excel saves "CSV UTF-8".
    csv: `\ufeffName,Groups\r\n${people.map(({ name, groups }) => `${name},${groups}\r\n`).join("")}`,
  };
}
