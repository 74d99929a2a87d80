//! The generated edits of a board, and the cards that they must result in.

use crate::random::Random;

/// The names of the histories. The younger boards are for libraries that cannot write five years in time.
pub(crate) const WORKS: [&str; 4] = ["board-20k", "aged-30d", "aged-1y", "aged-5y"];

const DEVICES: usize = 20;
const STARTS_PER_DAY: usize = 3;

/// The number of cards with which an aged board begins.
const FIRST_CARDS: usize = 100;

/// One start in this many adds a card.
const STARTS_PER_CARD: usize = 20;

/// In alphabetical order, in which a set shows them.
const TAGS: [&str; 6] = ["bug", "design", "docs", "later", "review", "urgent"];

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Card {
    pub(super) title: String,
    pub(super) text: String,
    pub(super) done: bool,
    pub(super) tags: Vec<String>,
}

#[derive(Debug)]
pub(super) enum Edit {
    /// Appends a card.
    Add(Card),
    Insert {
        card: usize,
        pos: usize,
        text: String,
    },
    SetDone {
        card: usize,
        done: bool,
    },
    /// Overwrites a number beside the cards.
    SetOpened(i64),
}

#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) agent: usize,
    /// Milliseconds since the Unix epoch.
    pub(super) time: u64,
    pub(super) edits: Vec<Edit>,
}

/// Transactions of which each has seen all earlier ones.
#[derive(Debug)]
pub(super) struct History {
    pub(super) transactions: Vec<Transaction>,
    /// The cards at the end.
    pub(super) cards: Vec<Card>,
    random: Random,
}

impl History {
    pub(super) fn named(work: &str) -> Option<History> {
        match work {
            "board-20k" => Some(History::board(20_000)),
            "aged-30d" => Some(History::aged(30)),
            "aged-1y" => Some(History::aged(365)),
            "aged-5y" => Some(History::aged(5 * 365)),
            _ => None,
        }
    }

    /// One writer adds the cards, each in a transaction of its own.
    fn board(cards: usize) -> History {
        let mut history = History { transactions: Vec::new(), cards: Vec::new(), random: Random::new(7) };
        for _ in 0..cards {
            let edit = history.add_card();
            history.commit(0, vec![edit]);
        }
        history
    }

    /// Each start of the app is a new writer, which records the time, adds a word to one of the latest cards,
    /// and toggles the flag of one.
    pub(super) fn aged(days: usize) -> History {
        let mut history = History::board(FIRST_CARDS);
        for start in 1..=days * DEVICES * STARTS_PER_DAY {
            let mut edits = vec![Edit::SetOpened(start as i64), history.add_word(), history.toggle()];
            if start % STARTS_PER_CARD == 0 {
                edits.push(history.add_card());
            }
            history.commit(start, edits);
        }
        history
    }

    fn commit(&mut self, agent: usize, edits: Vec<Edit>) {
        let interval = 24 * 60 * 60 * 1_000 / (DEVICES * STARTS_PER_DAY) as u64;
        let time = 1_700_000_000_000 + self.transactions.len() as u64 * interval;
        self.transactions.push(Transaction { agent, time, edits });
    }

    fn add_card(&mut self) -> Edit {
        let random = &mut self.random;
        let tags = [random.below(3), 3 + random.below(3)].map(|tag| TAGS[tag].to_owned()).into();
        let card =
            Card { title: random.letters(20), text: random.letters(80), done: random.below(2) == 0, tags };
        self.cards.push(card.clone());
        Edit::Add(card)
    }

    fn recent_card(&mut self) -> usize {
        self.cards.len() - 1 - self.random.below(FIRST_CARDS)
    }

    fn add_word(&mut self) -> Edit {
        let (card, text) = (self.recent_card(), self.random.letters(6));
        let pos = self.cards[card].text.len();
        self.cards[card].text.push_str(&text);
        Edit::Insert { card, pos, text }
    }

    fn toggle(&mut self) -> Edit {
        let card = self.recent_card();
        self.cards[card].done ^= true;
        Edit::SetDone { card, done: self.cards[card].done }
    }
}
