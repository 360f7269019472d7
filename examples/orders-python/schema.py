from pydantic import BaseModel, PositiveInt
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column


class Order(BaseModel):
    id: str
    customer: str
    amount: PositiveInt


class OrderPlaced(BaseModel):
    """What the shop sends to its topic. The amount is in cents."""

    order: Order


class Base(DeclarativeBase):
    pass


class OrderRow(Base):
    __tablename__ = "orders"

    id: Mapped[str] = mapped_column(primary_key=True)
    customer: Mapped[str]
    amount: Mapped[int]
